package operator

import (
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
)

// Until describes the end of a wait, as in "until a block comes" or "for payment 1, until a block takes it".
func Until(w *pb.Wait) string {
	subject, event, ok := strings.Cut(w.EndingEvent, ": ")
	if ok && (strings.HasPrefix(subject, "for ") || strings.HasPrefix(subject, "request ")) {
		return subject + ", until " + event
	}
	return "until " + w.EndingEvent
}
