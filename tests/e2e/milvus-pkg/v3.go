//go:build v3

package main

import (
	_ "github.com/milvus-io/milvus/pkg/v3/proto/datapb"
	_ "github.com/milvus-io/milvus/pkg/v3/proto/etcdpb"
	_ "github.com/milvus-io/milvus/pkg/v3/proto/querypb"
	_ "github.com/milvus-io/milvus/pkg/v3/proto/streamingpb"
	"github.com/milvus-io/milvus/pkg/v3/util/etcd"
	"github.com/milvus-io/milvus/pkg/v3/util/paramtable"
)

var (
	readSettings = paramtable.Get
	connect      = etcd.CreateEtcdClient
)
