// Command payouts is a payout service for one member. The member consents to each list that is put into a folder, and
// the file book.json there says which were paid. Nothing is missed while the service or the member is down: it goes on
// after the last event that it has dealt with.
//
//	go run ./examples/payouts -dir ~/.frostfed -lists /srv/payouts
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io/fs"
	"log"
	"os"
	"path/filepath"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
)

type service struct {
	member frostfedv1connect.MemberServiceClient
	folder string

	// What it remembers, in book.json.
	Cursor string              // of the last event that it has dealt with
	Lists  map[string]*Payment // by file name
}

// Payment is how a list is paid.
type Payment struct {
	Request string // ID
	Txid    string // empty until it is signed
	Height  uint32 // of the block that holds it; 0: not paid yet
}

func main() {
	dir, folder := flag.String("dir", "", "data folder of the member"), flag.String("lists", "", "folder of payout lists, CSV")
	flag.Parse()
	s := &service{member: client.Socket(filepath.Join(*dir, "frostfed.sock")), folder: *folder, Lists: map[string]*Payment{}}
	text, err := os.ReadFile(s.file())
	if err == nil {
		err = json.Unmarshal(text, s)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Fatal(err)
	}
	log.Fatal(client.Follow(context.Background(), s.member, s.Cursor, s.handle))
}

// handle deals with an event. If it fails because the member stops, the event comes again.
func (s *service) handle(event *v1.StreamEventsResponse) (err error) {
	switch e := event.Event.(type) {
	case *v1.StreamEventsResponse_Opened:
		log.Print("following events; none was missed: ", e.Opened.Resumed)
		err = s.add(!e.Opened.Resumed) // or else ask about each list again
	case *v1.StreamEventsResponse_TipChanged: // with each block it looks for new lists
		err = s.add(false)
	case *v1.StreamEventsResponse_RequestConfirmed:
		s.note(e.RequestConfirmed.RequestId, e.RequestConfirmed.Txid, e.RequestConfirmed.Height)
	case *v1.StreamEventsResponse_RequestUndone: // by a reorganisation of more than 100 blocks
		s.note(e.RequestUndone.RequestId, "", 0)
	}
	if err != nil {
		return err
	}
	s.Cursor = event.Cursor
	return s.save()
}

// add has the member consent to new lists, or to all. Adding a list again changes nothing, and reports whether it is paid.
func (s *service) add(all bool) error {
	files, err := filepath.Glob(filepath.Join(s.folder, "*.csv"))
	for _, file := range files {
		name := filepath.Base(file)
		if s.Lists[name] != nil && !all {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		added, err := s.member.AddPayoutList(context.Background(), connect.NewRequest(&v1.AddPayoutListRequest{File: &v1.PayoutFile{Name: name, Content: text}}))
		if connect.CodeOf(err) == connect.CodeUnavailable {
			return err
		} else if err != nil { // a mistake in the file, or the member's policy refuses it now
			log.Printf("%s: %v", name, err)
			continue
		}
		list := added.Msg.List
		s.Lists[name] = &Payment{list.RequestId, list.Txid, list.Height}
	}
	return err
}

// note writes down how a list was paid.
func (s *service) note(request, txid string, height uint32) {
	for name, p := range s.Lists {
		if p.Request == request {
			p.Txid, p.Height = txid, height
			log.Printf("%s: paid by %q in block %d", name, txid, height)
		}
	}
}

func (s *service) file() string { return filepath.Join(s.folder, "book.json") }

// save replaces the file as a whole.
func (s *service) save() error {
	text, err := json.MarshalIndent(s, "", "  ")
	if err == nil {
		err = os.WriteFile(s.file()+".new", text, 0o600)
	}
	if err == nil {
		err = os.Rename(s.file()+".new", s.file())
	}
	return err
}
