package groups

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// TestGroupsAreDeletedOnce covers a deletion in which one of two coordinators is gone. The other has already deleted its group, and retrying that
// group would fail with GROUP_ID_NOT_FOUND.
func TestGroupsAreDeletedOnce(t *testing.T) {
	exists := map[string]bool{"a": true, "b": true}
	gone := true
	responses, err := deleteEach(t.Context(), nil, []string{"a", "b"}, func(_ context.Context, names ...string) (kadm.DeleteGroupResponses, error) {
		responses := kadm.DeleteGroupResponses{}
		for _, name := range names {
			if name == "b" && gone {
				continue
			}
			responses[name] = kadm.DeleteGroupResponse{Group: name}
			if !exists[name] {
				responses[name] = kadm.DeleteGroupResponse{Group: name, Err: kerr.GroupIDNotFound}
			}
			delete(exists, name)
		}
		if gone {
			gone = false
			return responses, &kadm.ShardErrors{Name: "DeleteGroups", Errs: []kadm.ShardError{{Err: errors.New("unknown broker")}}}
		}
		return responses, nil
	})
	if err != nil || len(responses) != 2 || responses.Error() != nil {
		t.Errorf("deleting two existing groups: got %v, %v", responses, err)
	}
}
