//go:build !v3

package main

import (
	_ "github.com/milvus-io/milvus/pkg/v2/proto/datapb"
	_ "github.com/milvus-io/milvus/pkg/v2/proto/etcdpb"
	_ "github.com/milvus-io/milvus/pkg/v2/proto/querypb"
	_ "github.com/milvus-io/milvus/pkg/v2/proto/streamingpb"
	"github.com/milvus-io/milvus/pkg/v2/util/etcd"
	"github.com/milvus-io/milvus/pkg/v2/util/paramtable"
)

var (
	readSettings = paramtable.Get
	connect      = etcd.CreateEtcdClient
)
