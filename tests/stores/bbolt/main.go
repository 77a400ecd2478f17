// Command bbolt serves a bbolt database with the protocol of ../drivers/serve.py.
//
//	bbolt creator|writer freelist|nofreelist sync|nosync
//
// bbolt locks its file, so no second process can read it.
package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"strings"

	bolt "go.etcd.io/bbolt"
)

const directory = "store"

var (
	bucket     = []byte("pairs")
	errCorrupt = errors.New("the check has failed")
)

func main() {
	role, mode, sync := os.Args[1], os.Args[2], os.Args[3]
	options := &bolt.Options{NoSync: sync == "nosync", NoFreelistSync: mode == "nofreelist"}
	db, err := open(role == "creator", options)
	respond("", err)
	if err != nil {
		return
	}
	defer db.Close()
	for requests := bufio.NewScanner(os.Stdin); requests.Scan(); {
		if arguments, isPut := strings.CutPrefix(requests.Text(), "put "); isPut {
			respond("", put(db, arguments))
		} else {
			respond(read(db))
		}
	}
}

func respond(text string, err error) {
	if err == nil {
		fmt.Println("ok" + text)
		return
	}
	word := "error"
	if errors.Is(err, errCorrupt) {
		word = "corrupt"
	}
	fmt.Println(word, strings.Join(strings.Fields(err.Error()), " "))
}

func open(isNew bool, options *bolt.Options) (*bolt.DB, error) {
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return nil, err
	}
	db, err := bolt.Open(directory+"/db", 0o600, options)
	if err != nil || !isNew {
		return db, err
	}
	return db, errors.Join(syncDirectory(directory), syncDirectory("."))
}

func syncDirectory(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return file.Sync()
}

// put commits one transaction. After an error, Update has rolled it back.
func put(db *bolt.DB, arguments string) error {
	var key, text []byte
	var count int
	if _, err := fmt.Sscan(arguments, &key, &text, &count); err != nil {
		return err
	}
	return db.Update(func(tx *bolt.Tx) error {
		pairs, err := tx.CreateBucketIfNotExists(bucket)
		if err != nil {
			return err
		}
		return pairs.Put(key, bytes.Repeat(text, count))
	})
}

func read(db *bolt.DB) (string, error) {
	var text strings.Builder
	err := db.View(func(tx *bolt.Tx) error {
		var problem error
		// The check uses the transaction until it closes the channel.
		for found := range tx.Check() {
			problem = fmt.Errorf("%w: %w", errCorrupt, found)
		}
		if problem != nil || tx.Bucket(bucket) == nil {
			return problem
		}
		return tx.Bucket(bucket).ForEach(func(key, value []byte) error {
			_, err := fmt.Fprintf(&text, " %x=%d", key, crc32.ChecksumIEEE(value))
			return err
		})
	})
	return text.String(), err
}
