package doctor

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/config"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/test/pooltest"
)

func TestWarningWhileNoKeeperHasFetchedTheNewestWills(t *testing.T) {
	f, file := pooltest.New(t), config.Default("regtest")
	file.Pool.PublicFolder = filepath.Base(string(f.Folder))
	e := &exam{Options: Options{Dir: filepath.Dir(string(f.Folder))}, config: &file}
	wantVerdicts(t, "no statement", e.checkKeepers())

	entry := f.Add(f.UTXO(map[string]bitcoin.Sat{pooltest.Miner("ann"): 1_000_000}), pool.Carry)
	f.Publish(entry)
	wantVerdicts(t, "a will that is not served", e.checkKeepers(), Warning)
	file.Pool.Public = "127.0.0.1:9482"
	wantVerdicts(t, "a new will", e.checkKeepers(), OK)

	will, published := filepath.Join(string(f.Folder), pool.WillFolder(entry.Will)), time.Now().Add(-fetchTime)
	if err := os.Chtimes(will, published, published); err != nil {
		t.Fatal(err)
	}
	f.Publish(entry)
	wantVerdicts(t, "an old will in a new statement", e.checkKeepers(), Warning)

	latest, err := pool.FetchLatest(f.Folder)
	if err != nil {
		t.Fatal(err)
	}
	f.Folder.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/receipts/"+latest.String(), nil))
	wantVerdicts(t, "a will with a receipt", e.checkKeepers(), OK)
}
