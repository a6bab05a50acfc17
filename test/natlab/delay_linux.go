package natlab

import (
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// delay holds back each packet that crosses the backbone. Not every kernel has
// netem, so packets are routed into a tun device, and come out of it later.
type delay struct {
	tun *os.File
	wg  sync.WaitGroup
}

// A packet that has come out at time due.
type packet struct {
	data []byte
	due  time.Time
}

// maxHeld packets are on their way; more are lost, as in a router.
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
	lines := []string{"link set tun0 up", fmt.Sprintf("route add default dev tun0 table %d", delayTable)}
	for i := range sites {
		lines = append(lines, fmt.Sprintf("rule add iif w%d lookup %d pref 200", i+1, delayTable))
	}
	for _, v6 := range []bool{false, true} {
		if err := backbone.ip(dash(v6), lines...); err != nil {
			d.tun.Close()
			return nil, err
		}
	}
	held := make(chan packet, maxHeld)
	d.wg.Go(func() { d.take(held, oneWay) })
	d.wg.Go(func() { d.give(held) })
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
		return nil, fmt.Errorf("make tun device: %w", err)
	}
	return os.NewFile(uintptr(fd), "/dev/net/tun"), nil
}

func (d *delay) take(held chan<- packet, oneWay time.Duration) {
	defer close(held)
	buffer := make([]byte, 1<<16)
	for {
		n, err := d.tun.Read(buffer)
		if err != nil {
			return
		}
		select {
		case held <- packet{append([]byte(nil), buffer[:n]...), time.Now().Add(oneWay)}:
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
		_, _ = d.tun.Write(p.data) // an error means that the device is gone, which take sees
	}
}

// Close ends it; packets on their way are lost.
func (d *delay) Close() error {
	err := d.tun.Close()
	d.wg.Wait()
	return err
}
