package cli

import (
	"fmt"
	"io"

	pb "github.com/frostfed/frostfed/api/v1"
)

// PrintSubmissions lists submissions that haven't reached the log, after a blank line. omitted is the number that the
// node left out of its status.
func PrintSubmissions(w io.Writer, submissions []*pb.Submission, omitted int32) {
	if len(submissions) == 0 && omitted == 0 {
		return
	}

	fmt.Fprintln(w, "\nSubmitted on this node, but not in the log yet:")
	for _, s := range submissions {
		fmt.Fprintf(w, "  %s  %s\n", When(s.CreateTime), Clean(s.Description))
	}
	if omitted > 0 {
		fmt.Fprintf(w, "  (%d later submissions aren't shown)\n", omitted)
	}
	fmt.Fprintln(w, "They can still enter the log, and proposals will then need the usual votes. A restart")
	fmt.Fprintln(w, "may drop them, so repeat them if you restart. Don't pay these payouts another way.")
}
