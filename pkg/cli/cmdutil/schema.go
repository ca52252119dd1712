package cmdutil

import (
	"context"
	"fmt"
	"strings"
	"sync"

	apiextensionsv1 "k8s.io/apiextensions-api/pkg/apis/apiextensions/v1"
	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	conversion "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/listtype"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/artifacts"
)

// crdSchema holds the validators that the API server builds from a CRD.
type crdSchema struct {
	structural *schema.Structural
	openAPI    validation.SchemaValidator
	rules      *cel.Validator
}

// crdSchemas maps each kind to a function that loads its schema on first use.
var crdSchemas = map[string]func() (*crdSchema, error){
	trainer.TrainJobKind:               lazySchema(trainer.TrainJobKind),
	trainer.TrainingRuntimeKind:        lazySchema(trainer.TrainingRuntimeKind),
	trainer.ClusterTrainingRuntimeKind: lazySchema(trainer.ClusterTrainingRuntimeKind),
}

func lazySchema(kind string) func() (*crdSchema, error) {
	return sync.OnceValues(func() (*crdSchema, error) {
		manifest, err := artifacts.CRDs.ReadFile(fmt.Sprintf("crds/%s_%ss.yaml", trainer.GroupName, strings.ToLower(kind)))
		if err != nil {
			return nil, err
		}

		var crd apiextensionsv1.CustomResourceDefinition
		if err := yaml.Unmarshal(manifest, &crd); err != nil {
			return nil, err
		}

		versioned := crd.Spec.Versions[0].Schema.OpenAPIV3Schema
		props := &apiextensions.JSONSchemaProps{}
		if err := conversion.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(versioned, props, nil); err != nil {
			return nil, err
		}

		s := &crdSchema{}
		if s.structural, err = schema.NewStructural(props); err != nil {
			return nil, err
		}

		const isResourceRoot = true
		s.rules = cel.NewValidator(s.structural, isResourceRoot, celconfig.PerCallLimit)

		s.openAPI, _, err = validation.NewSchemaValidator(props)
		return s, err
	})
}

// HasSchema reports whether a kind is one of those that ApplySchema accepts.
func HasSchema(kind string) bool { return crdSchemas[kind] != nil }

// ApplySchema returns a JSON document with the defaults of its CRD, or an error if that CRD rejects it. The
// API server does the same when an object with the given name is created.
func ApplySchema(kind, name string, document []byte) ([]byte, error) {
	s, err := crdSchemas[kind]()
	if err != nil {
		return nil, fmt.Errorf("failed to load the CRD: %w", err)
	}

	var object map[string]any
	if err := utiljson.Unmarshal(document, &object); err != nil {
		return nil, err
	}

	delete(object, "status")
	defaulting.PruneNonNullableNullsWithoutDefaults(object, s.structural)
	defaulting.Default(object, s.structural)
	defaulted, err := utiljson.Marshal(object)
	if err != nil {
		return nil, err
	}

	object["metadata"] = map[string]any{"name": name} // The rules can read only the name, which may be generated.
	errs := validation.ValidateCustomResource(nil, object, s.openAPI)
	errs = append(errs, listtype.ValidateListSetsAndMaps(nil, s.structural, object)...)
	if len(errs) == 0 { // The rules assume that the object matches the schema.
		errs, _ = s.rules.Validate(context.Background(), nil, s.structural, object, nil, celconfig.RuntimeCELCostBudget)
	}

	return defaulted, errs.ToAggregate()
}
