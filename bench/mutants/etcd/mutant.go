// Package mutant takes --mutant=NAME and --mutant-trace=FILE from the command line before etcd reads it.
// A line of the trace has seconds since 1970, the node's folder, and an event.
package mutant

import (
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

var (
	// Mutant is the chosen mistake.
	Mutant = "none"
	// Flag is for the chosen mutant's own use.
	Flag atomic.Bool
	// Leads asks a majority whether this node leads; see server.edit.
	Leads = func() bool { return true }
	// Database is locked while the file of the database is replaced; see server.edit.
	Database sync.Mutex

	trace *os.File
	data  string
	seen  sync.Map
)

func init() {
	path, rest := os.DevNull, []string{}
	for _, arg := range os.Args {
		switch key, value, _ := strings.Cut(arg, "="); key {
		case "--mutant":
			Mutant = value
		case "--mutant-trace":
			path = value
		case "--data-dir":
			data = value
			fallthrough
		default:
			rest = append(rest, arg)
		}
	}
	os.Args = rest
	if !strings.Contains(" none NAMES ", " "+Mutant+" ") {
		log.Fatalf("this build has no mutant %q", Mutant)
	}
	var err error
	if trace, err = os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644); err != nil {
		log.Fatal(err)
	}
	say("start")
}

func say(event string) {
	fmt.Fprintf(trace, "%.4f\t%s\t%s\n", float64(time.Now().UnixNano())/1e9, data, event)
}

// Wrong returns whether to take the wrong branch, and records it.
func Wrong(name string, differs bool) bool {
	if name != Mutant || !differs {
		return false
	}
	say(`"fired"`)
	return true
}

// Saw records, once in a process, that a part of the server was used.
func Saw(part string) {
	if _, again := seen.LoadOrStore(part, true); !again {
		say(part)
	}
}

// SyncFolder saves the names in a folder.
func SyncFolder(path string) {
	folder, err := os.Open(path)
	if err == nil {
		err = folder.Sync()
		folder.Close()
	}
	if err != nil {
		log.Fatal(err)
	}
}
