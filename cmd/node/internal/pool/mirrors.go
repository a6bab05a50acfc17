package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/netip"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/net/idna"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/pool"
)

// addressTimeout limits how long 'pool address' waits for the mirrors. It only needs three files from each.
const addressTimeout = 30 * time.Second

var errNoAnswerInTime = errors.New("didn't answer in time")

// addressMirrors holds the flags for getting the pool's address from its mirrors.
type addressMirrors struct {
	locations                []string
	federation, knownAddress string
}

// A namedMirror has a name that's safe to print, unlike its URL, which may contain a secret.
type namedMirror struct {
	pool.Mirror
	name string
}

// address asks all the mirrors at once, and returns as soon as [majorityAddress] has a result.
func (f addressMirrors) address(ctx context.Context) (addressResult, error) {
	// net/http logs whatever a server sends after its response, which would let one mirror add its own advice to the
	// majority's answer.
	log.SetOutput(io.Discard)

	ctx, cancel := context.WithTimeout(ctx, addressTimeout)
	defer cancel()
	federation, err := parsePoolID(f.federation)
	if err != nil {
		return addressResult{}, err
	}
	mirrors, err := openDistinctMirrors(ctx, f.locations)
	if err != nil {
		return addressResult{}, err
	}

	type arrival struct {
		index  int
		answer mirrorAnswer
	}
	arrivals := make(chan arrival, len(mirrors))
	answers := make([]mirrorAnswer, len(mirrors))
	for i, m := range mirrors {
		answers[i] = mirrorAnswer{name: m.name, err: errNoAnswerInTime}
		go func() {
			verified, err := fetchLatestStatement(m, federation)
			arrivals <- arrival{i, mirrorAnswer{name: m.name, verified: verified, err: err}}
		}()
	}

	var known [32]byte
	for range mirrors {
		var next arrival
		select {
		case next = <-arrivals:
		case <-ctx.Done():
			return majorityAddress(answers, known, time.Now())
		}
		answers[next.index] = next.answer

		// The known address can't be parsed until a verified charter has told us the network.
		if verified := next.answer.verified; verified != nil && f.knownAddress != "" {
			known, err = parseKnownAddress(verified.Network, f.knownAddress)
			if err != nil {
				return addressResult{}, err
			}
		}
		if result, err := majorityAddress(answers, known, time.Now()); err == nil {
			return result, nil
		}
	}
	return majorityAddress(answers, known, time.Now())
}

// openDistinctMirrors opens each location, and refuses a list that would give one server two votes.
func openDistinctMirrors(ctx context.Context, locations []string) ([]namedMirror, error) {
	var mirrors []namedMirror
	position := make(map[string]int)
	for i, location := range locations {
		mirror, err := openMirror(ctx, location)
		if err != nil {
			return nil, err
		}
		name, err := mirrorName(location)
		if err != nil {
			return nil, cli.Usage(err, mirrorHint)
		}

		if first, isListed := position[name]; isListed {
			return nil, cli.Usage(fmt.Errorf("mirrors %d and %d are both %s", first+1, i+1, name),
				"list one mirror for each member, each on that member's own host")
		}
		position[name] = i
		mirrors = append(mirrors, namedMirror{mirror, name})
	}
	return mirrors, nil
}

// mirrorName returns the same name for every spelling of a mirror's location. Whoever controls a host controls all of
// its ports and paths, so only the host matters. The exception is this machine, whose ports may be tunnels to different
// members. Two DNS names for one server aren't detected.
func mirrorName(location string) (string, error) {
	if !strings.Contains(location, "://") {
		path, err := filepath.Abs(location)
		if err != nil {
			return "", err
		}
		return filepath.EvalSymlinks(path)
	}

	u, err := url.Parse(location)
	if err != nil {
		return "", errors.New("the mirror is not a valid URL") // err would repeat the URL
	}
	host := strings.ToLower(u.Hostname())
	if ascii, err := idna.Lookup.ToASCII(host); err == nil { // like net/http, which uses other names as they are
		host = ascii
	}
	host = strings.TrimSuffix(host, ".")

	isLocal := host == "" || host == "localhost" || strings.HasSuffix(host, ".localhost")
	if ip, err := netip.ParseAddr(host); err == nil {
		ip = ip.Unmap()
		host = ip.String()
		isLocal = ip.IsLoopback() || ip.IsUnspecified()
	}
	if !isLocal {
		return host, nil
	}

	defaultPorts := map[string]string{"http": "80", "https": "443"}
	return "localhost:" + cmp.Or(strings.TrimLeft(u.Port(), "0"), defaultPorts[u.Scheme]), nil
}
