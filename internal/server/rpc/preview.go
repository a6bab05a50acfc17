package rpc

import (
	"fmt"

	pb "github.com/frostfed/frostfed/api/v1"
)

// Fact returns a fact for a preview, with its text formatted as by [fmt.Sprintf].
func Fact(label, format string, args ...any) *pb.Preview_Fact {
	return &pb.Preview_Fact{Label: label, Text: fmt.Sprintf(format, args...)}
}
