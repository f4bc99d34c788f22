// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"time"
)

// A Stat is the metadata of a file or directory.
type Stat struct {
	IsDir      bool
	Instance   uint64 // Is higher each time the name is created again.
	Generation uint64 // Counts the writes, from 1.
	Revision   uint64 // The cell's revision at the last change.
	Size       int
	Modified   time.Time
}

// A File is the content of a file with its metadata.
type File struct {
	Content []byte
	Stat
}

func (r *result) file() File {
	if r == nil || r.Stat == nil {
		return File{}
	}
	s := r.Stat
	return File{r.bytes(), Stat{IsDir: s.Kind == "directory", Instance: s.Instance,
		Generation: s.Generation, Revision: s.Revision, Size: s.Size,
		Modified: time.UnixMilli(s.ModifiedMS)}}
}

// A WriteOption changes a write or a deletion.
type WriteOption func(*opParams)

// IfGeneration makes the call fail with ErrConflict unless the file has this generation. With 0,
// a Put fails with ErrExists unless the file is missing.
func IfGeneration(generation uint64) WriteOption {
	return func(p *opParams) { setOnce(p, &p.IfGeneration, *signed(generation)) }
}

// IfHeld makes the call fail with ErrNotHeld unless the lock with this sequencer is still held when
// the cell executes the call.
func IfHeld(sequencer string) WriteOption {
	return func(p *opParams) { setOnce(p, &p.IfHeld, sequencer) }
}

// setOnce keeps a second condition of the same kind from replacing the first unnoticed.
func setOnce[T comparable](p *opParams, member **T, value T) {
	p.isAmbiguous = p.isAmbiguous || *member != nil && **member != value
	*member = &value
}

// TTL makes the cell delete the file when it hasn't been written for this long, which must be at
// least a second. With 0, the file doesn't expire.
func TTL(d time.Duration) WriteOption {
	if d != 0 && d.Milliseconds() == 0 {
		d = time.Millisecond // The cell refuses this, whereas 0 would make the file permanent.
	}
	ms := d.Milliseconds()
	return func(p *opParams) { p.TTLMS = &ms }
}

// Get returns a file, or ErrNoNode.
func (c *Client) Get(ctx context.Context, name string) (File, error) {
	r, err := c.read(ctx, "node.get", name, object{})
	return r.file(), err
}

// Stat returns the metadata of a file or directory, or ErrNoNode.
func (c *Client) Stat(ctx context.Context, name string) (Stat, error) {
	r, err := c.read(ctx, "node.stat", name, object{})
	return r.file().Stat, err
}

// List returns the names of a directory's children, in byte order.
func (c *Client) List(ctx context.Context, name string) (names []string, err error) {
	for p := (object{}); ; p["after"] = names[len(names)-1] {
		page, err := c.read(ctx, "node.list", name, p)
		if err != nil {
			return nil, err
		}
		if page.GroupEpoch != 0 && topOf(fullName(name)) == "" {
			return nil, kind("not_possible", "a group's root spans its cells; use `lockctl ls`")
		}
		for _, entry := range page.Entries {
			names = append(names, entry.Name)
		}
		if !page.More || len(names) == 0 {
			return names, nil
		}
	}
}

// Put writes a file, and creates it and its directories if necessary.
func (c *Client) Put(ctx context.Context, name string, content []byte,
	options ...WriteOption) (Stat, error) {
	r, err := c.write(ctx, OpPut(name, content, options...))
	return r.file().Stat, err
}

// Delete deletes a file or an empty directory. It fails with ErrLocked while the lock is in use.
func (c *Client) Delete(ctx context.Context, name string, options ...WriteOption) error {
	_, err := c.write(ctx, OpDelete(name, options...))
	return err
}

// IsHeld reports whether any client still holds a lock under this sequencer.
func (c *Client) IsHeld(ctx context.Context, sequencer string) (bool, error) {
	ctx, cancel := c.limit(ctx)
	defer cancel()
	if err := checkText(sequencer); err != nil {
		return false, err
	}
	k := c.newCall("lock.check", lockOf(sequencer), forReads)
	k.read = func(*link) any { return object{"sequencer": sequencer} }
	r, err := k.complete(ctx)
	return err == nil && r.Valid, err
}

func (c *Client) read(ctx context.Context, method, name string, p object) (*result, error) {
	ctx, cancel := c.limit(ctx)
	defer cancel()
	if err := checkText(name); err != nil {
		return nil, err
	}
	p["name"] = fullName(name)
	k := c.newCall(method, fullName(name), forReads)
	k.read = func(*link) any { return p }
	return k.complete(ctx)
}

func (c *Client) write(ctx context.Context, op Op) (*result, error) {
	p := op.params
	if op.err != nil {
		return nil, op.err
	}
	if p.IfHeld == nil || topOf(lockOf(*p.IfHeld)) == topOf(p.Name) {
		method := "node." + p.Op
		p.Op = ""
		return c.runWrite(ctx, method, p.Name, p)
	}
	// In a group, the guard may be in another cell.
	r, err := c.runWrite(ctx, "node.txn", p.Name, txnParams{Then: []opParams{p}})
	if err != nil || len(r.Results) == 0 {
		return nil, err
	}
	return r.Results[0], nil
}

func (c *Client) runWrite(ctx context.Context, method, name string, p any) (*result, error) {
	ctx, cancel := c.limit(ctx)
	defer cancel()
	k := c.newCall(method, name, forWrites)
	k.params = encode(p)
	return k.complete(ctx)
}
