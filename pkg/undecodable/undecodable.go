package undecodable

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/generated/clientset/versioned/scheme"
	"github.com/trainjob/controller/pkg/util/informerutil"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// Annotation marks a placeholder, and holds the message of Err. The key is deliberately invalid, so
// that the API server rejects both a tenant's object that has it and an attempt to write a
// placeholder.
const Annotation = "trainer.kubeflow.org/decoding error"

// Err returns nil unless obj is a placeholder. The error names the object, and reports why it
// cannot be decoded.
func Err(obj interface{ GetAnnotations() map[string]string }) error {
	if message, found := obj.GetAnnotations()[Annotation]; found {
		return errors.New(message)
	}
	return nil
}

// NewRESTClient returns a client to pass to the generated clientset's New. It is the client that
// NewForConfig creates, except that it returns placeholders.
func NewRESTClient(config *rest.Config) (rest.Interface, error) {
	config = rest.CopyConfig(config)
	config.GroupVersion = new(trainer.SchemeGroupVersion)
	config.APIPath = "/apis"
	config.UserAgent = cmp.Or(config.UserAgent, rest.DefaultKubernetesUserAgent())
	config.NegotiatedSerializer = serializer{rest.CodecFactoryForGeneratedClient(scheme.Scheme, scheme.Codecs).WithoutConversion()}

	return rest.RESTClientFor(config)
}

type serializer struct{ runtime.NegotiatedSerializer }

func (s serializer) DecoderToVersion(d runtime.Decoder, version runtime.GroupVersioner) runtime.Decoder {
	return decoder{s.NegotiatedSerializer.DecoderToVersion(d, version)}
}

// decoder decodes responses, and the objects in watch events. It acts only after its delegate has failed.
type decoder struct{ delegate runtime.Decoder }

func (d decoder) Decode(
	data []byte, defaults *schema.GroupVersionKind, into runtime.Object,
) (runtime.Object, *schema.GroupVersionKind, error) {
	obj, kind, err := d.delegate.Decode(data, defaults, into)
	if err == nil || kind == nil || kind.GroupVersion() != trainer.SchemeGroupVersion {
		return obj, kind, err
	}

	obj, createErr := runtime.UseOrCreateObject(scheme.Scheme, scheme.Scheme, *kind, into)
	if createErr != nil {
		return nil, kind, err
	}

	if meta.IsListType(obj) {
		err = d.decodeEachItem(data, *kind, obj)
	} else {
		err = setPlaceholder(data, obj, err)
	}
	if err != nil {
		return nil, kind, err
	}

	return obj, kind, nil
}

// decodeEachItem sets list to the list in data, whose items it decodes separately.
func (d decoder) decodeEachItem(data []byte, listKind schema.GroupVersionKind, list runtime.Object) error {
	var raw struct {
		Metadata metav1.ListMeta   `json:"metadata"`
		Items    []json.RawMessage `json:"items"`
	}
	if err := utiljson.Unmarshal(data, &raw); err != nil {
		return err
	}

	itemKind := listKind.GroupVersion().WithKind(strings.TrimSuffix(listKind.Kind, "List"))
	items := make([]runtime.Object, len(raw.Items))
	for i, item := range raw.Items {
		var err error
		if items[i], _, err = d.Decode(item, &itemKind, nil); err != nil {
			return err
		}
	}

	*list.(metav1.ListMetaAccessor).GetListMeta().(*metav1.ListMeta) = raw.Metadata
	return meta.SetList(list, items)
}

// setPlaceholder sets obj, which can be partly decoded, to the placeholder for the object in data.
func setPlaceholder(data []byte, obj runtime.Object, cause error) error {
	accessor, ok := obj.(metav1.ObjectMetaAccessor)
	var stored metav1.PartialObjectMetadata
	if !ok || utiljson.Unmarshal(data, &stored) != nil {
		return cause
	}

	if err := runtime.SetZeroValue(obj); err != nil {
		return err
	}

	key := strings.TrimPrefix(stored.Namespace+"/"+stored.Name, "/")
	message := fmt.Sprintf("%s %s cannot be decoded: %s", stored.Kind, key, textutil.TruncateMiddle(cause.Error()))
	*accessor.GetObjectMeta().(*metav1.ObjectMeta) = metav1.ObjectMeta{
		Name:              stored.Name,
		Namespace:         stored.Namespace,
		UID:               stored.UID,
		ResourceVersion:   stored.ResourceVersion,
		CreationTimestamp: stored.CreationTimestamp,
		Annotations:       map[string]string{Annotation: message},
	}

	return nil
}

// Report logs each object that cannot be decoded, and passes it to report. It does so
// again only if the error changes.
func Report(ctx context.Context, informer cache.SharedIndexInformer, report func(metav1.Object, error)) {
	logger := klog.FromContext(ctx)
	onAdd := func(obj metav1.Object) {
		if err := Err(obj); err != nil {
			logger.Error(err, "Ignoring object that cannot be decoded", "object", klog.KObj(obj))
			report(obj, err)
		}
	}

	informerutil.AddHandler(ctx, informer, cache.TypedResourceEventHandlerFuncs[metav1.Object]{
		AddFunc: onAdd,
		UpdateFunc: func(old, obj metav1.Object) {
			sameError := old.GetAnnotations()[Annotation] == obj.GetAnnotations()[Annotation]
			if !sameError || old.GetUID() != obj.GetUID() {
				onAdd(obj)
			}
		},
	})
}
