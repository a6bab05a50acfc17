package api

import (
	"maps"
	"net/netip"
	"path"
	"slices"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/frostfed/frostfed/internal/httpd"
)

// subjects are the fields of requests and responses that say what a call was about. Only these are logged, so a new
// field that holds a secret stays out of the log.
var subjects = []protoreflect.Name{
	"address", "approve", "ceremony", "dry_run", "evidence", "force", "id", "key", "label", "list_id", "message_hash",
	"name", "outpoint", "owners", "proposal", "request_id", "txid",
}

// nested are the fields whose own fields are searched for subjects.
var nested = []protoreflect.Name{"list", "options"}

// maxSubject bounds a logged value, which the caller may have chosen.
const maxSubject = 128

// audit logs a call if it needs more than the right to read. The messages are its request and its response.
func (s *service) audit(c caller, procedure string, err error, messages ...any) {
	if needs[procedure] > rightRead {
		s.logCall(c, procedure, err, messages...)
	}
}

func (s *service) logCall(c caller, procedure string, err error, messages ...any) {
	result := "ok"
	if err != nil {
		result = connect.CodeOf(err).String()
	}
	attrs := []any{"method", path.Base(procedure), "caller", c.Name, "result", result}
	if peer, err := netip.ParseAddrPort(c.request.RemoteAddr); err == nil { // a unix socket has no address
		attrs = append(attrs, "client", peer.Addr().String())
		if forwarded := httpd.ClientAddr(c.request); forwarded != peer.Addr() { // the peer could have forged it
			attrs = append(attrs, "forwarded_for", forwarded.String())
		}
	}
	values := make(map[string]string)
	for _, m := range messages {
		if m, ok := m.(proto.Message); ok {
			findSubjects(values, "", m.ProtoReflect())
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		attrs = append(attrs, name, values[name])
	}
	s.Log.Info("API call", attrs...)
}

// findSubjects adds the subjects that are set in m. The field "id" of the nested message "list" becomes "list_id".
func findSubjects(values map[string]string, prefix string, m protoreflect.Message) {
	for field, value := range m.Range {
		name := field.Name()
		switch {
		case field.IsList() || field.IsMap():
		case field.Message() != nil:
			if slices.Contains(nested, name) {
				findSubjects(values, string(name)+"_", value.Message())
			}
		case slices.Contains(subjects, name):
			values[prefix+string(name)] = clip(value.String(), maxSubject)
		}
	}
}
