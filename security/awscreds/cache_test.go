package awscreds

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
)

func issue(id string) aws.Credentials {
	return aws.Credentials{AccessKeyID: id, SecretAccessKey: "s", CanExpire: true, Expires: time.Now().Add(time.Hour)}
}

func TestCredentialsAreRefreshedEarlyAndBridgeAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, calls := NewCache(0), 0
		for i, step := range []struct {
			minutes int
			down    bool
			keyID   string
			calls   int
		}{
			{0, false, "1", 1}, {29, false, "1", 1}, {2, false, "2", 2}, {59, true, "2", 3}, {0, true, "2", 3},
			{2, true, "", 4}, {0, true, "", 4}, {1, false, "5", 5},
		} {
			time.Sleep(time.Duration(step.minutes) * time.Minute)
			got, err := c.Get(t.Context(), func(context.Context) (aws.Credentials, error) {
				if calls++; step.down {
					return aws.Credentials{}, errors.New("outage")
				}
				return issue(fmt.Sprint(calls)), nil
			})
			if got.AccessKeyID != step.keyID || calls != step.calls || (err != nil) != (step.keyID == "") {
				t.Errorf("step %d: got key %q and error %v after %d calls, want %+v", i, got.AccessKeyID, err, calls, step)
			}
		}
	})
}

func TestHungSourceFailsNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, instance := NewCache(0), issue("first")
		instance.Source = ec2rolecreds.ProviderName
		c.state.Store(&cacheState{credentials: instance})
		get := func(timeout time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			got, err := c.Get(ctx, func(ctx context.Context) (aws.Credentials, error) {
				<-ctx.Done()
				return aws.Credentials{}, ctx.Err()
			})
			if err = errors.Join(err, ctx.Err()); err != nil || got.AccessKeyID != "first" {
				t.Errorf("got %q, %v", got.AccessKeyID, err)
			}
		}
		go get(time.Second)
		synctest.Wait()
		get(time.Millisecond)
		time.Sleep(2 * time.Hour)
		get(time.Second)
	})
}

func TestSlowSourceSucceedsBeforeTheExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache(0)
		for range 500 {
			got, err := c.Get(t.Context(), func(ctx context.Context) (aws.Credentials, error) {
				time.Sleep(10 * time.Second)
				return issue("slow"), ctx.Err()
			})
			if left := time.Until(got.Expires); err != nil || left < time.Minute {
				t.Fatalf("got %v and a lifetime of %v", err, left)
			}
			time.Sleep(10 * time.Second)
		}
	})
}
