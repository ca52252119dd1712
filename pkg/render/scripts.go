package render

import (
	"slices"

	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/trainjob/teeguard"
)

// protectScripts changes the inline scripts that could succeed although their work has not been done.
func protectScripts(js *jobset.JobSet) {
	roles := trainjob.Roles(js)
	for i := range js.Spec.ReplicatedJobs {
		rjob := &js.Spec.ReplicatedJobs[i]
		main := podinfo.FindMainContainer(&rjob.Template.Spec.Template.Spec, rjob.Name)
		// The result does not depend on a side job.
		if main == nil || roles[rjob.Name] == trainjob.RoleSide {
			continue
		}

		protectSDKFunction(main)

		args := teeguard.Add(slices.Concat(main.Command, main.Args))
		copy(main.Args, args[copy(main.Command, args):])
	}
}
