// SPDX-License-Identifier: Apache-2.0

package lockd

import "context"

// A Condition is a test in a transaction.
type Condition struct {
	members object
	err     error
}

func condition(name, member string, value any) Condition {
	return Condition{object{"name": fullName(name), member: value}, checkText(name)}
}

// Exists holds if the node exists, or with false if it is missing.
func Exists(name string, exists bool) Condition { return condition(name, "exists", exists) }

// HasGeneration holds if the file has this generation, or with 0 if it is missing.
func HasGeneration(name string, generation uint64) Condition {
	return condition(name, "generation", signed(generation))
}

// HasContent holds if the file has exactly this content.
func HasContent(name string, content []byte) Condition {
	return condition(name, "content_base64", append([]byte{}, content...))
}

// Locked holds if the node's lock is held or in a lock-delay, or with false if it is neither.
func Locked(name string, locked bool) Condition { return condition(name, "locked", locked) }

// Held holds if the lock with this sequencer is still held.
func Held(sequencer string) Condition {
	return Condition{object{"held": sequencer}, checkText(sequencer)}
}

// An Op is an operation in a transaction.
type Op struct {
	params opParams
	err    error
}

func newOp(p opParams, options []WriteOption) Op {
	p.Name = fullName(p.Name)
	for _, option := range options {
		option(&p)
	}
	if p.Content == nil && p.TTLMS != nil && *p.TTLMS == 0 { // A deletion may share a put's options.
		p.TTLMS = nil
	}
	if p.isAmbiguous {
		return Op{p, newError(ErrInvalid, "a write takes one IfHeld and one IfGeneration; "+
			"for more conditions, use Commit")}
	}
	if p.IfHeld != nil {
		return Op{p, checkText(p.Name, *p.IfHeld)}
	}
	return Op{p, checkText(p.Name)}
}

// OpGet reads a file.
func OpGet(name string) Op { return newOp(opParams{Op: "get", Name: name}, nil) }

// OpPut is like Client.Put.
func OpPut(name string, content []byte, options ...WriteOption) Op {
	content = append([]byte{}, content...)
	return newOp(opParams{Op: "put", Name: name, Content: &content, Parents: true}, options)
}

// OpDelete is like Client.Delete.
func OpDelete(name string, options ...WriteOption) Op {
	return newOp(opParams{Op: "delete", Name: name}, options)
}

// A Txn is a transaction. If all conditions hold, the cell atomically executes Then, and otherwise
// Else.
type Txn struct {
	If         []Condition
	Then, Else []Op
}

// A TxnResult is the outcome of a transaction.
type TxnResult struct {
	Succeeded bool // All conditions held.
	// Results has one element for each executed operation. It is empty for a deletion and for a
	// missing file, and has no content for a write.
	Results []File
}

// Commit executes the transaction. If an operation fails, the transaction changes nothing.
func (c *Client) Commit(ctx context.Context, txn Txn) (TxnResult, error) {
	var p txnParams
	var err error
	for _, test := range txn.If {
		if p.If = append(p.If, test.members); test.err != nil {
			err = test.err
		}
	}
	collect := func(ops []Op) (list []opParams) {
		for _, op := range ops {
			if list = append(list, op.params); op.err != nil {
				err = op.err
			}
		}
		return list
	}
	p.Then, p.Else = collect(txn.Then), collect(txn.Else)
	first := p.Then
	if len(first) == 0 {
		first = p.Else
	}
	if len(first) == 0 {
		err = newError(ErrInvalid, "a transaction needs at least one operation")
	}
	if err != nil {
		return TxnResult{}, err
	}
	r, err := c.runWrite(ctx, "node.txn", first[0].Name, p)
	if err != nil {
		return TxnResult{}, err
	}
	outcome := TxnResult{Succeeded: r.Succeeded}
	for _, each := range r.Results {
		outcome.Results = append(outcome.Results, each.file())
	}
	return outcome, nil
}
