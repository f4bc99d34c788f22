// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"errors"
	"net"
	"net/netip"
	"time"
)

const (
	lookupLimit  = time.Second
	refreshLimit = 100 * time.Millisecond // For a lookup if earlier addresses are known.
	quickDial    = 300 * time.Millisecond // In the first round, if the name has further addresses.
	hostsMax     = 64
)

// A target is one address of an endpoint.
type target struct {
	address   string // The endpoint.
	host      string
	socket    string        // "IP:PORT"
	dialLimit time.Duration // Is 0 if there is no special limit.
}

// A host has the addresses of a name. A slow lookup outlasts its round, and serves the next one.
type host struct {
	addresses []string
	lookup    chan lookup // Is nil unless a lookup is under way, or its result is unread.
}

type lookup struct {
	addresses []string
	err       error
}

// resolve returns the targets of an endpoint. Only rounds call it.
func (c *cell) resolve(address string, limit time.Duration) ([]target, error) {
	name, withPort, err := splitAddress(address)
	if err != nil {
		return nil, err
	}
	_, port, _ := net.SplitHostPort(withPort)
	addresses := []string{name}
	if _, notIP := netip.ParseAddr(name); notIP != nil {
		if addresses, err = c.lookUp(name, limit); len(addresses) == 0 {
			return nil, newError(ErrUnavailable, "%s: %v", address, err)
		}
	}
	var targets, last []target
	for _, ip := range addresses {
		to := target{address: address, host: name, socket: net.JoinHostPort(ip, port)}
		if c.link != nil && to.socket == c.link.socket { // It has just failed, and may be silent.
			last = append(last, to)
		} else {
			targets = append(targets, to)
		}
	}
	targets = append(targets, last...)
	for i := 0; i < len(targets)-1 && c.failedRounds == 0; i++ {
		targets[i].dialLimit = quickDial
	}
	return targets, nil
}

func (c *cell) lookUp(name string, limit time.Duration) ([]string, error) {
	h := c.hosts[name]
	if h == nil {
		if len(c.hosts) >= hostsMax {
			c.hosts = map[string]*host{}
		}
		h = &host{}
		c.hosts[name] = h
	}
	if h.lookup == nil {
		results := make(chan lookup, 1)
		h.lookup = results
		c.client.spawn(func() {
			addresses, err := net.DefaultResolver.LookupHost(c.client.life, name)
			results <- lookup{addresses, err}
		})
	}
	if h.addresses != nil {
		limit = refreshLimit
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case found := <-h.lookup:
		var failure *net.DNSError
		if h.lookup = nil; found.err == nil || errors.As(found.err, &failure) && failure.IsNotFound {
			h.addresses = found.addresses
		}
		return h.addresses, found.err
	case <-timer.C:
	case <-c.client.life.Done():
	}
	return h.addresses, errors.New("the name service hasn't answered yet")
}
