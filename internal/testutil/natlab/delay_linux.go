package natlab

import (
	"bytes"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// delay holds back every packet that crosses the backbone. Not every kernel has netem, so packets are routed into a tun
// device and written back later.
type delay struct {
	tun *os.File
	wg  sync.WaitGroup

	// Both arrays are indexed by sitesOf.
	sent  [256]atomic.Int64 // bytes that a site has sent to other sites
	extra [256]atomic.Int64 // extra delay in nanoseconds for each packet from or to a site
}

// Sent returns how many bytes a site has sent to other sites, including IP and TCP headers.
func (l *Lab) Sent(name string) int64 { return l.delay.sent[l.site(name).index].Load() }

// Slow adds a delay to each packet from or to a site. A delay of 0 removes it.
func (l *Lab) Slow(name string, oneWay time.Duration) {
	l.delay.extra[l.site(name).index].Store(int64(oneWay))
}

// sitesOf returns the indexes of an IP packet's source and destination sites, which are part of their addresses.
func sitesOf(packet []byte) (from, to byte) {
	if packet[0]>>4 == 6 {
		return packet[8+5], packet[24+5]
	}
	return packet[12+1], packet[16+1]
}

// A packet is held until it's due.
type packet struct {
	data []byte
	due  time.Time
}

// At most maxHeld packets are in flight. Any more are dropped, as a router would.
const maxHeld = 1 << 14

const delayTable = 100

func newDelay(backbone *Node, oneWay time.Duration, sites int) (*delay, error) {
	d := &delay{}
	if err := backbone.Do(func() (err error) {
		d.tun, err = openTun("tun0")
		return err
	}); err != nil {
		return nil, err
	}
	lines := []string{
		fmt.Sprintf("link set tun0 up txqueuelen %d", maxHeld), // the default of 500 drops packets on a busy machine
		fmt.Sprintf("route add default dev tun0 table %d", delayTable),
	}
	for i := range sites {
		lines = append(lines, fmt.Sprintf("rule add iif w%d lookup %d pref 200", i+1, delayTable))
	}
	for _, v6 := range []bool{false, true} {
		if err := backbone.ip(dash(v6), lines...); err != nil {
			d.tun.Close()
			return nil, err
		}
	}
	d.wg.Go(func() { d.take(oneWay) })
	return d, nil
}

func openTun(name string) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("create tun device: %w", err)
	}
	return os.NewFile(uintptr(fd), "/dev/net/tun"), nil
}

func (d *delay) take(oneWay time.Duration) {
	lines := make(map[time.Duration]chan packet) // one per delay, so that slow packets don't hold up others
	defer func() {
		for _, held := range lines {
			close(held)
		}
	}()
	buffer := make([]byte, 1<<16)
	for {
		n, err := d.tun.Read(buffer)
		if err != nil {
			return
		}
		from, to := sitesOf(buffer)
		d.sent[from].Add(int64(n))
		wait := oneWay + time.Duration(max(d.extra[from].Load(), d.extra[to].Load()))
		held := lines[wait]
		if held == nil {
			held = make(chan packet, maxHeld)
			lines[wait] = held
			d.wg.Go(func() { d.give(held) })
		}
		select {
		case held <- packet{bytes.Clone(buffer[:n]), time.Now().Add(wait)}:
		default:
		}
	}
}

func (d *delay) give(held <-chan packet) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for p := range held {
		timer.Reset(time.Until(p.due))
		<-timer.C
		_, _ = d.tun.Write(p.data) // an error means that the device is gone, which take will notice
	}
}

// Close stops the delay. Packets in flight are lost.
func (d *delay) Close() error {
	err := d.tun.Close()
	d.wg.Wait()
	return err
}
