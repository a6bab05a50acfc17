package access

import (
	"log/slog"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/frostfed/frostfed/api/v1"
	rpc "github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/server/httpd"
)

// subjectFields are the fields that identify the subject of a call. No other field is recorded, so a new field that
// holds a secret stays out of the audit log.
var subjectFields = []protoreflect.Name{
	"address", "answer", "daily_sat", "fee_sat", "key", "key_id", "label", "member", "module", "name",
	"override_policy", "payee_sat", "payment", "payout", "payout_id", "reason", "replaces", "request_id", "right",
	"spend_sat", "txid",
}

// wrapperFields are the messages that are searched for subjects, in addition to the case of a oneof.
var wrapperFields = []protoreflect.Name{"limits", "proposal", "receiving_address", "signing_request"}

// resultFields are the subjects in a response: the identifiers of a new resource.
var resultFields = []protoreflect.Name{"address", "name"}

// maxSubject bounds a recorded value in bytes, which the caller may have chosen.
const maxSubject = 128

// An auditor records the calls that need more than the right read, in the audit log and in the member's log.
type auditor struct {
	store *auditStore
	log   *slog.Logger
}

// isAudited is false for methods that change nothing. Paging through the audit log must not add to it.
func isAudited(procedure string) bool {
	return needOf(procedure) > read && procedure != rpc.AdminServiceListAuditEntriesProcedure &&
		procedure != rpc.AdminServiceListTokensProcedure && procedure != rpc.FundsServiceCheckPayoutProcedure
}

// begin writes the entry of a call to the disk before the call runs, so that no crash leaves an effect without an
// entry. It returns nil for a call that is not audited.
func (a auditor) begin(c caller, procedure string, request any) (*pb.AuditEntry, error) {
	if r, ok := request.(interface{ GetPreviewOnly() bool }); ok && r.GetPreviewOnly() || !isAudited(procedure) {
		return nil, nil
	}
	entry := newEntry(c, procedure)
	if m, ok := request.(proto.Message); ok {
		entry.Subjects = subjectsOf(m.ProtoReflect())
	}
	return entry, a.store.put(entry)
}

// finish adds the result to an entry of begin. response is nil after an error.
func (a auditor) finish(entry *pb.AuditEntry, response any, err error) {
	if entry == nil {
		return
	}
	entry.Result = "ok"
	if err != nil {
		entry.Result = connect.CodeOf(err).String()
	}
	if m, ok := response.(proto.Message); ok {
		for field, value := range m.ProtoReflect().Range {
			if s := subject(field, value); slices.Contains(resultFields, field.Name()) &&
				!slices.Contains(entry.Subjects, s) {
				entry.Subjects = append(entry.Subjects, s)
			}
		}
	}
	slices.Sort(entry.Subjects)
	a.log.Info("API call", "caller", entry.Caller, "method", entry.Method,
		"subjects", strings.Join(entry.Subjects, " "), "result", entry.Result, "peer", entry.PeerAddress)
	if err := a.store.put(entry); err != nil {
		a.log.Error("the audit log has failed, so only the operator's socket can make changes", "err", err)
	}
}

// record writes the entry of a call that has ended and whose request is not known.
func (a auditor) record(c caller, procedure string, err error) {
	if needOf(procedure) > read {
		a.finish(newEntry(c, procedure), nil, err)
	}
}

func newEntry(c caller, procedure string) *pb.AuditEntry {
	entry := &pb.AuditEntry{CallTime: timestamppb.Now(), Caller: c.Name, Method: clip(path.Base(procedure), maxSubject)}
	if peer, err := netip.ParseAddrPort(c.request.RemoteAddr); err == nil { // a Unix socket has no address
		entry.PeerAddress = peer.Addr().String()
		if forwarded := httpd.ClientAddr(c.request); forwarded != peer.Addr() {
			entry.ForwardedFor = clip(forwarded.String(), maxSubject)
		}
	}
	return entry
}

// subjectsOf returns the subjects that are set in a message. The case of a oneof becomes "change=create_key".
func subjectsOf(m protoreflect.Message) (subjects []string) {
	for field, value := range m.Range {
		switch oneof := field.ContainingOneof(); {
		case field.IsList() || field.IsMap():
		case field.Message() == nil:
			if slices.Contains(subjectFields, field.Name()) {
				subjects = append(subjects, subject(field, value))
			}
		case oneof != nil:
			subjects = append(subjects, string(oneof.Name()+"="+field.Name()))
			subjects = append(subjects, subjectsOf(value.Message())...)
		case slices.Contains(wrapperFields, field.Name()):
			subjects = append(subjects, subjectsOf(value.Message())...)
		}
	}
	return subjects
}

// subject returns the text by which an audit entry shows one field of a request.
func subject(field protoreflect.FieldDescriptor, value protoreflect.Value) string {
	if field.IsList() || field.IsMap() || field.Message() != nil || field.Kind() == protoreflect.BytesKind {
		return string(field.Name())
	}
	text := value.String()
	if enum := field.Enum(); enum != nil && enum.Values().ByNumber(value.Enum()) != nil {
		text = string(enum.Values().ByNumber(value.Enum()).Name())
	}
	if text = clip(text, maxSubject); strings.ContainsAny(text, ` "`) { // a value must not pass for further subjects
		text = strconv.Quote(text)
	}
	return string(field.Name()) + "=" + text
}
