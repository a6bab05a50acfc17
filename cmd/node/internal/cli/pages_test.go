package cli_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestAllFollowsEveryPage(t *testing.T) {
	pages := map[string]*pb.ListKeysResponse{
		"":  {Keys: []*pb.Key{{Name: "a"}, {Name: "b"}}, NextPageToken: "2"},
		"2": {NextPageToken: "3"}, // a filter can leave a page empty
		"3": {Keys: []*pb.Key{{Name: "c"}}},
	}
	list := func(_ context.Context, req *pb.ListKeysRequest) (*pb.ListKeysResponse, error) {
		if req.Filter != "kept" {
			return nil, errors.New("the filter was lost")
		}
		return pages[req.PageToken], nil
	}

	res, err := cli.AllPages(t.Context(), list, &pb.ListKeysRequest{Filter: "kept"})
	must.Do(t, err)

	var names []string
	for _, key := range res.GetKeys() {
		names = append(names, key.Name)
	}
	if want := []string{"a", "b", "c"}; !slices.Equal(names, want) {
		t.Errorf("the keys are %v, want %v", names, want)
	}
	if res.NextPageToken != "" {
		t.Errorf("next page token = %q, want none", res.NextPageToken)
	}
}
