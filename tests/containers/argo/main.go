// Syncs the manifests on standard input once, with the engine that Argo CD uses for a sync. It
// stands in for Argo CD's controller only in reading the cluster and in calling the engine again.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/argoproj/gitops-engine/pkg/cache"
	"github.com/argoproj/gitops-engine/pkg/sync"
	"github.com/argoproj/gitops-engine/pkg/sync/common"
	"github.com/argoproj/gitops-engine/pkg/utils/kube"
	"github.com/argoproj/gitops-engine/pkg/utils/tracing"
	"github.com/go-logr/logr"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/clientcmd"
)

const tracking = "argocd.argoproj.io/tracking-id"

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// The arguments are the namespace, and how long the sync may take.
func main() {
	namespace, quiet := os.Args[1], logr.Discard()
	limit, cancel := context.WithTimeout(context.Background(), must(time.ParseDuration(os.Args[2])))
	defer cancel()
	config := must(clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG")))
	config.QPS = -1
	wanted := must(kube.SplitYAML(must(io.ReadAll(os.Stdin))))
	for _, object := range wanted {
		object.SetNamespace(namespace)
		check(unstructured.SetNestedField(object.Object, "app", "metadata", "annotations", tracking))
	}
	mark := func(object *unstructured.Unstructured, _ bool) (any, bool) {
		isTracked := object.GetAnnotations()[tracking] != ""
		return isTracked, isTracked
	}
	cluster := cache.NewClusterCache(config, cache.SetNamespaces([]string{namespace}),
		cache.SetPopulateResourceInfoHandler(mark), cache.SetLogr(quiet))
	check(cluster.EnsureSynced())
	kubectl := &kube.KubectlCmd{Log: quiet, Tracer: tracing.NopTracer{}}
	isTracked := func(resource *cache.Resource) bool { return resource.Info == true }

	var results []common.ResourceSyncResult
	phase, message, said, began := common.OperationRunning, "", "", meta.Now()
	for !phase.Completed() {
		live := must(cluster.GetManagedLiveObjs(wanted, isTracked))
		step, cleanup, err := sync.NewSyncContext("revision",
			sync.Reconcile(wanted, live, namespace, cluster), config, config, kubectl, namespace,
			cluster.GetOpenAPISchema(), sync.WithInitialState(phase, message, results, began),
			sync.WithOperationSettings(false, true, false, false), sync.WithLogr(quiet))
		check(err)
		if limit.Err() != nil {
			// As Argo CD does; otherwise a running hook keeps its finalizer and cannot be deleted.
			step.Terminate()
			log.Fatal("the sync has not ended: ", message)
		}
		step.Sync()
		cleanup()
		if phase, message, results = step.GetState(); message != said {
			said = message
			fmt.Printf("%s: %s\n", phase, message)
		}
		time.Sleep(time.Second)
	}
	if !phase.Successful() {
		os.Exit(1)
	}
}
