package page

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/access"
)

// maxAuditBatch is the most bytes of one list of audit events.
const maxAuditBatch = 32 << 20

// auditEvent is what is read of an Event of audit.k8s.io/v1.
type auditEvent struct {
	Verb, RequestURI         string
	RequestReceivedTimestamp time.Time
	User, ImpersonatedUser   struct{ Username string }
	ObjectRef                struct{ APIGroup, Resource string }
	ResponseStatus           struct{ Code int }
	// These may be of any shape in events about something else.
	RequestObject, ResponseObject json.RawMessage
}

// audit is an audit webhook of the API server. A watch does not tell who has deleted a job.
func (s *Server) audit(w http.ResponseWriter, r *http.Request, user *access.User) error {
	may, err := s.Guard.MayAudit(r.Context(), user)
	if err != nil {
		return err
	}
	if !may {
		return &wrong{http.StatusForbidden, "you lack the right to send audit events: ask your admin for the ClusterRole trainjob-history-audit"}
	}
	// No page of another site can make a browser send this type.
	if kind := r.Header.Get("Content-Type"); !strings.HasPrefix(kind, "application/json") {
		return badRequest("Content-Type %q: must be application/json", kind)
	}
	var list struct {
		Kind  string
		Items []auditEvent
	}
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAuditBatch)).Decode(&list); err != nil {
		return badRequest("the audit events cannot be read: %v; send JSON of at most %d MiB", err, maxAuditBatch>>20)
	}
	if list.Kind != "EventList" {
		return badRequest("kind %q: must be EventList, of audit.k8s.io/v1", list.Kind)
	}
	var changes []history.Change
	for _, event := range list.Items {
		deletion := &history.Deletion{Time: event.RequestReceivedTimestamp, User: event.User.Username}
		if as := event.ImpersonatedUser.Username; as != "" {
			deletion.User += " as " + as
		}
		for _, uid := range event.deleted() {
			changes = append(changes, history.Change{UID: uid, Deletion: deletion})
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return s.Archive.Write(r.Context(), changes)
}

// deleted are the TrainJobs that a request has deleted.
func (e *auditEvent) deleted() []types.UID {
	if e.ObjectRef.APIGroup != trainer.GroupName || e.ObjectRef.Resource != "trainjobs" ||
		(e.Verb != "delete" && e.Verb != "deletecollection") || e.ResponseStatus.Code/100 != 2 || e.dryRun() {
		return nil
	}
	// The answer is a Status, or the job if finalizers hold it, or a list of jobs.
	type identity struct{ UID types.UID }
	var answer struct {
		Details, Metadata identity
		Items             []struct{ Metadata identity }
	}
	if json.Unmarshal(e.ResponseObject, &answer) != nil {
		return nil // recorded below the level RequestResponse
	}
	if uid := cmp.Or(answer.Details.UID, answer.Metadata.UID); uid != "" {
		return []types.UID{uid}
	}
	var uids []types.UID
	for _, item := range answer.Items {
		uids = append(uids, item.Metadata.UID)
	}
	return uids
}

// dryRun reads the options as the API server does: from the body, and without one from the URL.
func (e *auditEvent) dryRun() bool {
	var options struct{ DryRun []string }
	if json.Unmarshal(e.RequestObject, &options) == nil {
		return len(options.DryRun) > 0
	}
	uri, err := url.Parse(e.RequestURI)
	return err == nil && uri.Query().Has("dryRun")
}
