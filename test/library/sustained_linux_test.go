package library

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/member/store"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/server"
)

var (
	storedRequests = flag.Int("requests", 260_000, "number of finished requests that BenchmarkBusyDay stores")
	pruningTime    = flag.Duration("pruning", 20*time.Second, "how long BenchmarkBusyDay signs while pruning")
)

const (
	busyProposer  = "member1"
	signingPeriod = time.Second / 3
	retention     = 24 * time.Hour

	// signerRecords is the prefix of a finished request's records. See internal/modules/signer/store.go.
	signerRecords = protocols.LazyPrefix + "6/signer/"
)

// BenchmarkBusyDay measures five members at three signatures a second, with a day's finished requests stored on the
// proposer (spec signer-10). Run it with -benchtime 1x. It needs GNU time and 1 GB of disk. Add -pruning 20m to prune
// the whole day's requests.
//
// The members share a process, so bytes written are the total for all five, including their network traffic.
func BenchmarkBusyDay(b *testing.B) {
	program, _, err := kit.Build(b.TempDir())
	must.Do(b, err)
	withSocket := frostfedtest.WithServer(func(_ string, cfg *server.Config) { cfg.Socket = true })
	d := &busyDay{b: b, program: program, cluster: frostfedtest.NewCluster(b, 5, withSocket)}
	d.dir = d.cluster.Config(busyProposer).Dir
	d.api = must.Get(client.New(client.Target{Dir: d.dir}))
	d.key = d.cluster.EnsureKey("benchmark")
	b.ReportMetric(0, "ns/op")

	d.signThroughAPI() // the model for the stored requests
	d.whileStopped(d.fill)
	b.ReportMetric(float64(must.Get(os.Stat(filepath.Join(d.dir, "state", store.File))).Size())/1e6, "MB-database")
	d.reportWrites("kB/API-call", d.signThroughAPI)
	d.reportWrites("kB/library-call-while-pruning", d.sign)
	d.reportCommands()

	d.whileStopped(d.expire)
	var slowest time.Duration
	for range *pruningTime / signingPeriod {
		slowest = max(slowest, pace(d.sign))
	}
	b.ReportMetric(slowest.Seconds(), "s-slowest-while-pruning")

	d.whileStopped(d.deleteAll)
	b.ReportMetric(d.reportWrites("kB/library-call", d.sign).Seconds(), "s-slowest-afterward")

	protected := d.cluster.EnsureKey("protected", frostfed.WithDoubleSignProtection())
	var reference int
	d.reportWrites("kB/protected-call", func() {
		reference++
		must.Get(protected.Sign(b.Context(), make([]byte, 32), frostfed.WithReference(strconv.Itoa(reference))))
	})
}

// A busyDay is the state of BenchmarkBusyDay.
type busyDay struct {
	b            *testing.B
	program, dir string // the CLI, and the proposer's data directory
	cluster      *frostfedtest.Cluster
	key          *frostfed.Key
	api          *client.Client

	newest *pb.SigningRequest // set by signThroughAPI
	filled []protocols.Record // set by fill, and sorted by key
}

func (d *busyDay) sign() { must.Get(d.key.Sign(d.b.Context(), make([]byte, 32))) }

func (d *busyDay) signThroughAPI() {
	ctx := d.b.Context()
	hash := sha256.Sum256([]byte(rand.Text())) // unique, because one of these requests gets rejected
	payload := &pb.SigningRequest_Bip340_{Bip340: &pb.SigningRequest_Bip340{Message: hash[:]}}
	request := &pb.SigningRequest{Key: "keys/benchmark", Payload: payload}
	request = must.Get(d.api.CreateSigningRequest(ctx, &pb.CreateSigningRequestRequest{SigningRequest: request}))
	d.newest = must.Get(d.api.WaitSigningRequest(ctx, &pb.WaitSigningRequestRequest{Name: request.Name}))
	if d.newest.State != pb.SigningRequest_STATE_SIGNED {
		d.b.Fatalf("request = %v, want it signed", d.newest)
	}
}

// pace calls sign and waits out the rest of signingPeriod. It returns how long the call took.
func pace(sign func()) time.Duration {
	start := time.Now()
	next := time.After(signingPeriod)
	sign()
	took := time.Since(start)
	<-next
	return took
}

// reportWrites reports the average amount written for a signature, and returns how long the slowest one took.
func (d *busyDay) reportWrites(unit string, sign func()) (slowest time.Duration) {
	const count = 30
	written := func() (total int) {
		var read int
		must.Get(fmt.Sscanf(string(must.Get(os.ReadFile("/proc/self/io"))), "rchar: %d\nwchar: %d", &read, &total))
		return total
	}

	before := written()
	for range count {
		slowest = max(slowest, pace(sign))
	}
	d.b.ReportMetric(float64(written()-before)/count/1000, unit)
	return slowest
}

// reportCommands measures the commands that an operator needs in an emergency.
func (d *busyDay) reportCommands() {
	id := strings.TrimPrefix(d.newest.Name, "signingRequests/")
	d.run("admin", "token", "create", "shop", "--access", "approve")
	commands := []struct{ name, args string }{
		{"list", "sign list"},
		{"show", "sign show " + id},
		{"show-short", "sign show " + id[:12]},
		{"reject-short", "proposal reject " + id[:12]},
		{"revoke", "admin token revoke shop"},
		{"pause", "admin pause"},
	}

	var peak int
	for _, c := range commands {
		took, memory := d.run(strings.Fields(c.args)...)
		d.b.ReportMetric(took.Seconds(), "s-"+c.name)
		peak = max(peak, memory)
	}
	d.b.ReportMetric(float64(peak)/1e6, "MB-CLI")

	d.cluster.Stop(busyProposer)
	took, _ := d.run("admin", "pause")
	d.b.ReportMetric(took.Seconds(), "s-pause-while-stopped")
	d.start()
	d.run("admin", "resume", "--yes")
}

// run runs a command, and returns its duration and peak resident bytes. Linux would count this process's memory toward
// that of its own child, so GNU time goes in between.
func (d *busyDay) run(args ...string) (took time.Duration, memory int) {
	report := filepath.Join(d.b.TempDir(), "memory")
	cmd := exec.Command("time", append([]string{"-f", "%M", "-o", report, d.program}, args...)...)
	cmd.Env = []string{"FROSTFED_DIR=" + d.dir}

	start := time.Now()
	if output, err := cmd.CombinedOutput(); err != nil {
		d.b.Fatalf("frostfed %v: %v\n%s", args, err, output)
	}
	took = time.Since(start)
	return took, 1024 * must.Get(strconv.Atoi(strings.TrimSpace(string(must.Get(os.ReadFile(report))))))
}

// whileStopped stops the proposer, writes the records that change returns, and starts the proposer again.
func (d *busyDay) whileStopped(change func(*store.Store) []protocols.Record) {
	d.cluster.Stop(busyProposer)
	state := filepath.Join(d.dir, "state")
	db := must.Get(store.Open(state, must.Get(store.Read(state)).Owner))
	for records := range slices.Chunk(change(db), 50_000) {
		must.Do(d.b, db.Write(records))
	}
	must.Do(d.b, db.Close())
	d.start()
}

func (d *busyDay) start() {
	m := d.cluster.Start(busyProposer)
	d.cluster.Settle()
	d.key = must.Get(m.Key(d.b.Context(), "benchmark"))
}

// fill copies the only finished request, spreading the copies evenly over the last day.
func (d *busyDay) fill(db *store.Store) []protocols.Record {
	model := must.Get(db.Seek(signerRecords + "r/")).Value
	const idAt, proposerAt = 1, 33
	serialAt := proposerAt + 1 + int(model[proposerAt])
	serial := binary.BigEndian.Uint64(model[serialAt:])

	now := time.Now()
	for i := range *storedRequests {
		serial++
		requestID := rand.Text()
		request := bytes.Replace(model, lengthPrefixed(d.newest.RequestId), lengthPrefixed(requestID), 1)
		rand.Read(request[idAt:proposerAt])
		binary.BigEndian.PutUint64(request[serialAt:], serial)

		position := fmt.Sprintf("%016x", serial)
		keys := []string{
			signerRecords + "r/" + position,
			signerRecords + "i/" + hex.EncodeToString(request[idAt:proposerAt]),
			fmt.Sprintf("%sk/%x%016x", signerRecords, sha256.Sum256([]byte(requestID)), ^serial),
		}
		ended := now.Add(-retention / time.Duration(*storedRequests) * time.Duration(*storedRequests-i))
		d.filled = append(d.filled,
			protocols.Record{Key: keys[0], Value: request},
			protocols.Record{Key: keys[1], Value: []byte(position)},
			protocols.Record{Key: keys[2], Value: []byte(position)},
			protocols.Record{Key: dateKey(ended, position), Value: []byte(strings.Join(keys, " "))})
	}
	slices.SortFunc(d.filled, func(a, b protocols.Record) int { return strings.Compare(a.Key, b.Key) })

	last := protocols.Record{Key: "reactor/6/signer/serial", Value: binary.BigEndian.AppendUint64(nil, serial)}
	return append(slices.Clone(d.filled), last)
}

func lengthPrefixed(text string) []byte { return append([]byte{byte(len(text))}, text...) }

func dateKey(ended time.Time, position string) string {
	return fmt.Sprintf("%sd/%016x/%s", signerRecords, ended.UnixMilli(), position)
}

// expire makes all of fill's requests overdue for pruning, as after a day's outage.
func (d *busyDay) expire(*store.Store) (changes []protocols.Record) {
	ended := time.Now().Add(-2 * retention)
	for i, r := range d.filled {
		if strings.HasPrefix(r.Key, signerRecords+"d/") {
			d.filled[i].Key = dateKey(ended, filepath.Base(r.Key))
			changes = append(changes, protocols.Record{Key: r.Key}, d.filled[i])
		}
	}
	return changes
}

// deleteAll deletes whatever is left of fill's requests, instead of waiting for the proposer to prune them.
func (d *busyDay) deleteAll(db *store.Store) (changes []protocols.Record) {
	if oldest := must.Get(db.Seek(signerRecords + "d/")); oldest.Key == d.filled[0].Key {
		d.b.Fatal("the proposer didn't prune anything")
	}
	for _, r := range d.filled {
		changes = append(changes, protocols.Record{Key: r.Key})
	}
	return changes
}
