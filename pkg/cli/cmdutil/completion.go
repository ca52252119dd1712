package cmdutil

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/metadata"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/output"
)

// completionTimeout limits how long the shell waits for the API server.
const completionTimeout = 3 * time.Second

// listable is a resource whose names the shell completes.
type listable struct {
	resource   schema.GroupVersionResource
	namespaced bool
}

// RegisterFlagCompletions makes the shell complete the values of --namespace, --context and --runtime.
func (o *Options) RegisterFlagCompletions(root *cobra.Command) {
	namespaces := listable{resource: schema.GroupVersionResource{Version: "v1", Resource: "namespaces"}}
	runtimes := listable{resource: trainer.SchemeGroupVersion.WithResource("trainingruntimes"), namespaced: true}
	clusterRuntimes := listable{resource: trainer.SchemeGroupVersion.WithResource("clustertrainingruntimes")}

	// The only error is that a command lacks the flag.
	_ = root.RegisterFlagCompletionFunc("namespace", o.completeNames(namespaces))
	_ = root.RegisterFlagCompletionFunc("context", o.completeContexts)
	for _, cmd := range root.Commands() {
		_ = cmd.RegisterFlagCompletionFunc("runtime", o.completeNames(runtimes, clusterRuntimes))
	}
}

func (o *Options) completeContexts(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	config, _ := o.Config.ToRawKubeConfigLoader().RawConfig() // An invalid file has no contexts.

	return slices.Sorted(maps.Keys(config.Contexts)), cobra.ShellCompDirectiveNoFileComp
}

// CompleteJobNames returns the names of the TrainJobs in the namespace.
func (o *Options) CompleteJobNames(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 && !acceptsSeveralNames(cmd) {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}

	return o.completeNames(listable{resource: trainer.SchemeGroupVersion.WithResource("trainjobs"), namespaced: true})(cmd, args, typed)
}

// completeNames returns a function that lists the names of the resources that the user can read.
func (o *Options) completeNames(resources ...listable) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		c, err := o.Connect()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}

		client, err := metadata.NewForConfig(c.Config)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}

		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()

		names := sets.New[string]()
		for _, r := range resources {
			objects, err := client.Resource(r.resource).Namespace(output.TextIf(r.namespaced, c.Namespace)).List(ctx, metav1.ListOptions{})
			if err != nil {
				continue
			}

			for _, object := range objects.Items {
				names.Insert(object.Name)
			}
		}

		return sets.List(names), cobra.ShellCompDirectiveNoFileComp
	}
}
