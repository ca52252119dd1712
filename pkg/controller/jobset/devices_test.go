package jobset

import (
	"testing"

	resourcev1 "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

func TestSyncHandlerClaimTemplates(t *testing.T) {
	const getTemplate = "get resourceclaimtemplates"
	claim := builders.Trainer(trainer.Trainer{
		ResourceClaimsPerNode: []trainer.TrainerResourceClaim{{Name: "gpus", ResourceClaimTemplateName: "four"}},
	})
	createTemplate := func(f *fixture) {
		template := &resourcev1.ResourceClaimTemplate{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: "four"}}
		template.Spec.Spec.Devices.Requests = []resourcev1.DeviceRequest{{Name: "gpu", Exactly: &resourcev1.ExactDeviceRequest{Count: 4}}}
		f.Must(f.Kube.Tracker().Add(template))
	}

	runWithFixture(t, "records the GPU count once, before creating the JobSet", func(t *testing.T, f *fixture) {
		f.createTrainJob(builders.TorchSpec(), claim)
		f.expectSyncError(getTemplate, writeStatus)
		f.expectState("Pending/WaitingForClaimTemplate", `ResourceClaimTemplate "four" not found`)
		f.ExpectEvents("Warning WaitingForClaimTemplate")

		createTemplate(f)
		f.sync(getTemplate, writeStatus)
		ct.Expect(t, "templates", []trainer.ClaimTemplateStatus{{Name: "four", GPUs: 4}}, f.job().Status.Resources.ClaimTemplates)
		ct.Expect(t, "GPUs per node", int32(4), f.job().Status.Resources.GPUsPerNode)

		f.restart()
		f.sync(createJobSet, writeStatus)
		f.sync()
	})

	runWithFixture(t, "does not create the JobSet until the GPU count is persisted", func(t *testing.T, f *fixture) {
		f.createTrainJob(builders.TorchSpec(), claim)
		createTemplate(f)
		f.Fail(writeStatus, ct.ErrQuota)
		f.expectSyncError(getTemplate, writeStatus)
		f.expectSyncError(getTemplate, writeStatus)
	})

	runWithFixture(t, "reports an error if the ResourceClaimTemplate API is not served", func(t *testing.T, f *fixture) {
		f.createTrainJob(builders.TorchSpec(), claim)
		f.Fail(getTemplate, apierrors.NewGenericServerResponse(404, "GET", resourcev1.Resource("resourceclaimtemplates"), "four", "", 0, true))
		f.expectSyncError(getTemplate, writeStatus)
		f.expectState("Pending/CreationFailed", "requires Kubernetes 1.34")
	})
}
