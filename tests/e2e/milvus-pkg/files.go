//go:build !v3

package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/milvus-io/milvus-proto/go-api/v2/commonpb"
	"github.com/milvus-io/milvus/pkg/v2/proto/datapb"
	"github.com/milvus-io/milvus/pkg/v2/proto/indexpb"
	"github.com/milvus-io/milvus/pkg/v2/util/metautil"
	"google.golang.org/protobuf/proto"
)

func init() { commands["dump"], commands["files"] = dump, files }

// A line with the key and its value in hexadecimal digits for each pair of a recorded dump.
func dump(in io.Reader, out io.Writer) error {
	text, err := zstd.NewReader(in)
	if err != nil {
		return err
	}
	var all struct{ Kvs []struct{ Key, Value []byte } }
	if err = json.NewDecoder(text).Decode(&all); err != nil {
		return err
	}
	for _, pair := range all.Kvs {
		fmt.Fprintf(out, mark+"%s %x\n", pair.Key, pair.Value)
	}
	return nil
}

// For such lines: the segment and the path of each file that they name, by Milvus' own functions,
// and each segment that is dropped.
func files(in io.Reader, out io.Writer) error {
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 1<<26)
	for lines.Scan() {
		key, digits, _ := strings.Cut(lines.Text(), " ")
		var value []byte
		fmt.Sscanf(digits, "%x", &value)
		segment, paths, err := named(strings.TrimPrefix(key, "by-dev/meta/"), value)
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		for _, path := range paths {
			fmt.Fprintf(out, mark+"%d %s\n", segment, path)
		}
	}
	return lines.Err()
}

func named(key string, value []byte) (segment int64, paths []string, err error) {
	var collection, partition, field int64
	kind, ids, _ := strings.Cut(strings.TrimPrefix(key, "datacoord-meta/"), "/")
	fmt.Sscanf(ids, "%d/%d/%d/%d", &collection, &partition, &segment, &field)
	builders := map[string]func(string, int64, int64, int64, int64, int64) string{
		"binlog":   metautil.BuildInsertLogPath,
		"statslog": metautil.BuildStatsLogPath,
		"bm25log":  metautil.BuildBm25LogPath,
		"deltalog": func(root string, collection, partition, segment, _, log int64) string {
			return metautil.BuildDeltaLogPath(root, collection, partition, segment, log)
		},
	}
	switch build := builders[kind]; {
	case build != nil:
		var logs datapb.FieldBinlog
		err = proto.Unmarshal(value, &logs)
		for _, log := range logs.Binlogs {
			path := build("", collection, partition, segment, logs.FieldID, log.LogID)
			paths = append(paths, fmt.Sprint(path, " ", log.LogSize))
		}
	case kind == "s":
		var info datapb.SegmentInfo
		err = proto.Unmarshal(value, &info)
		if info.State == commonpb.SegmentState_Dropped {
			paths = append(paths, "dropped 0")
		}
		metautil.BuildTextLogPaths("", collection, partition, segment, info.TextStatsLogs)
		for _, text := range info.TextStatsLogs {
			for _, path := range text.Files {
				paths = append(paths, path+" 1")
			}
		}
	case kind == "segment-index":
		var index indexpb.SegmentIndex
		err = proto.Unmarshal(value, &index)
		built := metautil.BuildSegmentIndexFilePaths(
			"", index.BuildID, index.IndexVersion, index.PartitionID, index.SegmentID, index.IndexFileKeys)
		for _, path := range built {
			paths = append(paths, path+" 1")
		}
	}
	return
}
