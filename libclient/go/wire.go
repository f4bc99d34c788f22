// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"encoding/json"
	"strings"
	"unicode/utf8"
)

// docs/openrpc.json describes the members of these types. Rarer requests use an object.

type lockParams struct {
	Name        string `json:"name"`
	Handle      uint64 `json:"handle"`
	Parents     bool   `json:"parents"`
	Ephemeral   bool   `json:"ephemeral,omitempty"`
	Mode        string `json:"mode,omitempty"`
	Places      *int   `json:"places,omitempty"`
	LockDelayMS int64  `json:"lock_delay_ms,omitempty"`
	WaitMS      *int64 `json:"wait_ms,omitempty"`
}

type releaseParams struct {
	Name   string `json:"name"`
	Handle uint64 `json:"handle"`
	Token  uint64 `json:"token"`
}

// opParams are those of a write, or of an operation in a transaction.
type opParams struct {
	Op           string  `json:"op,omitempty"`
	Name         string  `json:"name"`
	Parents      bool    `json:"parents,omitempty"`
	Content      *[]byte `json:"content_base64,omitempty"`
	IfGeneration *int64  `json:"if_generation,omitempty"`
	IfHeld       *string `json:"if_held,omitempty"`
	TTLMS        *int64  `json:"ttl_ms,omitempty"`

	isAmbiguous bool
}

type wireEntry struct {
	Name string
	Stat *wireStat // Is nil if the client may not read the node.
}

type txnParams struct {
	If   []object   `json:"if,omitempty"`
	Then []opParams `json:"then,omitempty"`
	Else []opParams `json:"else,omitempty"`
}

type grant struct {
	Token     uint64 `json:"token"`
	Sequencer string `json:"sequencer"`
}

type object = map[string]any

type message struct {
	ID     *uint64
	Result *result
	Error  *struct {
		Message string
		Data    errorData
	}
	Method string
	Params *notice
}

// result has the members of all results that the client uses.
type result struct {
	grant
	Epoch uint64
	wireContent
	Stat       *wireStat
	Leader     uint64
	Session    string
	SessionID  string `json:"session_id"`
	LeaseMS    int64  `json:"lease_ms"`
	Bind       string
	Endpoints  string
	Cursor     string
	Valid      bool
	Succeeded  bool
	Results    []*result
	More       bool
	Entries    []wireEntry
	GroupEpoch uint64 `json:"group_epoch"`
	Cell       string
	CellID     string `json:"cell_id"`
	Serving    bool
	Via        int
	Master     string
	Members    []struct{ Client string }
}

type wireContent struct {
	Content *string
	Base64  []byte `json:"content_base64"`
}

func (w wireContent) bytes() []byte {
	if w.Content != nil {
		return []byte(*w.Content)
	}
	return w.Base64
}

type wireStat struct {
	Kind                           string
	Instance, Generation, Revision uint64
	Size                           int
	ModifiedMS                     int64 `json:"modified_ms"`
}

type errorData struct {
	Code, Retry                   string
	RetryMS                       int64 `json:"retry_ms"`
	MaybeExecuted                 bool  `json:"maybe_executed"`
	Reconnect, Final, Ending      bool
	Index                         []uint64
	Cell, Bind, Endpoints, Ticket string
}

type notice struct {
	Watch  uint64
	Cursor string
	Event  *struct {
		Kind, Name, Cursor string
		NodeKind           string `json:"node_kind"`
		Revision           uint64
		Size               int
		wireContent
	}
}

// encode can't fail for the types above.
func encode(params any) []byte {
	text, _ := json.Marshal(params)
	return text
}

// signed makes a number from 2^63 on negative, which the cell refuses. The number itself would make
// the request unreadable, and so break the connection at each attempt.
func signed(number uint64) *int64 {
	converted := int64(number)
	return &converted
}

// checkText refuses text that JSON would alter, or that makes a request unreadable for the cell.
func checkText(texts ...string) error {
	for _, text := range texts {
		if !utf8.ValidString(text) || strings.IndexByte(text, 0) >= 0 {
			return newError(ErrInvalid, "%q must be valid UTF-8 without a zero byte", text)
		}
	}
	return nil
}

// fullName expands a short name such as "conf/port" to "/ls/local/conf/port".
func fullName(name string) string {
	if name = strings.TrimSuffix(name, "/"); strings.HasPrefix(name, "/") {
		return name
	}
	return strings.TrimSuffix("/ls/local/"+name, "/")
}

// topOf returns the top-level name, which decides the cell in a group; "" for the root.
func topOf(name string) string {
	_, path, _ := strings.Cut(strings.TrimPrefix(name, "/ls/"), "/")
	top, _, _ := strings.Cut(path, "/")
	return top
}

// lockOf returns the name in a sequencer, NAME:MODE:TOKEN.
func lockOf(sequencer string) string {
	for i := 0; i < 2; i++ {
		if colon := strings.LastIndexByte(sequencer, ':'); colon >= 0 {
			sequencer = sequencer[:colon]
		}
	}
	return sequencer
}

func contains[T comparable](list []T, wanted T) bool {
	for _, element := range list {
		if element == wanted {
			return true
		}
	}
	return false
}

// union appends the elements of more that the list lacks.
func union[T comparable](list []T, more ...T) []T {
	for _, element := range more {
		if !contains(list, element) {
			list = append(list[:len(list):len(list)], element)
		}
	}
	return list
}
