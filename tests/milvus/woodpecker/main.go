// The real Woodpecker, embedded as in Milvus, behind a few HTTP calls: `woodpecker CONFIG ADDRESS`.
// It judges nothing. Parts of Woodpecker are under the AGPL, so this program is never shipped.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/zilliztech/woodpecker/common/config"
	"github.com/zilliztech/woodpecker/common/werr"
	"github.com/zilliztech/woodpecker/woodpecker"
	wal "github.com/zilliztech/woodpecker/woodpecker/log"
)

type request struct {
	Log     string
	Text    string
	Segment int64
	Seconds int64
}

type openLog struct {
	handle wal.LogHandle
	writer wal.LogWriter
}

type server struct {
	client   woodpecker.Client
	creating sync.Mutex
	logs     sync.Map
}

func (s *server) create(ctx context.Context, name string) error {
	s.creating.Lock()
	defer s.creating.Unlock()
	if exists, err := s.client.LogExists(ctx, name); exists || err != nil {
		return err
	}
	return s.client.CreateLog(ctx, name)
}

// As Milvus does, it opens the writer before any reader.
func (s *server) open(name string) (opened openLog, err error) {
	if known, ok := s.logs.Load(name); ok {
		return known.(openLog), nil
	}
	ctx := context.Background()
	if err = s.create(ctx, name); err != nil {
		return
	}
	if opened.handle, err = s.client.OpenLog(ctx, name); err != nil {
		return
	}
	if opened.writer, err = opened.handle.OpenLogWriter(ctx); err == nil {
		s.logs.Store(name, opened)
	}
	return
}

func (s *server) route(path string, call func(openLog, request) (any, error)) {
	answer := func(r *http.Request) (any, error) {
		var asked request
		if err := json.NewDecoder(r.Body).Decode(&asked); err != nil {
			return nil, err
		}
		opened, err := s.open(asked.Log)
		if err != nil {
			return nil, err
		}
		return call(opened, asked)
	}
	http.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
		result, err := answer(r)
		if err == nil {
			err = json.NewEncoder(w).Encode(result)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
}

// As Milvus does, it opens a log again once its writer is fenced, and after no other error.
func (s *server) write(opened openLog, asked request) (any, error) {
	message := &wal.WriteMessage{Payload: []byte(asked.Text)}
	result := opened.writer.Write(context.Background(), message)
	if result.Err != nil && werr.ErrLogWriterLockLost.Is(result.Err) {
		s.logs.Delete(asked.Log)
		return nil, errors.Join(result.Err, opened.writer.Close(context.Background()))
	}
	return result.LogMessageId, result.Err
}

// From the first message, or else the start of a later segment, to the one with this text, or as
// far as it gets in time.
func read(opened openLog, asked request) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(asked.Seconds)*time.Second)
	defer cancel()
	first := wal.EarliestLogMessageID()
	if asked.Segment > 0 {
		first = wal.LogMessageId{SegmentId: asked.Segment}
	}
	reader, err := opened.handle.OpenLogReader(ctx, &first, "test")
	if err != nil {
		return nil, err
	}
	texts := []string{}
	for err == nil && (len(texts) == 0 || texts[len(texts)-1] != asked.Text) {
		var message *wal.LogMessage
		if message, err = reader.ReadNext(ctx); err == nil {
			texts = append(texts, string(message.Payload))
		}
	}
	if ctx.Err() != nil {
		err = nil
	}
	return texts, errors.Join(err, reader.Close(context.Background()))
}

func truncate(opened openLog, asked request) (any, error) {
	last := &wal.LogMessageId{SegmentId: asked.Segment}
	return nil, opened.handle.Truncate(context.Background(), last)
}

// As the keys have it, whatever this process remembers of the segment.
func state(opened openLog, asked request) (any, error) {
	segments, err := opened.handle.GetSegments(context.Background())
	if segment, ok := segments[asked.Segment]; ok {
		return segment.Metadata.State.String(), nil
	}
	return nil, errors.Join(errors.New("no such segment"), err)
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: woodpecker CONFIG ADDRESS")
	}
	settings, err := config.NewConfiguration(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	client, err := woodpecker.NewEmbedClientFromConfig(context.Background(), settings)
	if err != nil {
		log.Fatal(err)
	}
	s := &server{client: client}
	s.route("/open", func(it openLog, _ request) (any, error) { return it.handle.GetId(), nil })
	s.route("/write", s.write)
	s.route("/read", read)
	s.route("/truncate", truncate)
	s.route("/state", state)
	log.Fatal(http.ListenAndServe(os.Args[2], nil))
}
