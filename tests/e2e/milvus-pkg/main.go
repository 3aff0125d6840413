// Milvus' own module `pkg`, of 2.6 or, with the build tag v3, of 3.0. It judges nothing.
//
//	pkg start ADDRESS    starts as a Milvus process does, then serves a setting over HTTP
//	pkg encode           turns lines of JSON into the values that Milvus would store
//	pkg enum NAME        lists its names and numbers
//	pkg dump             unpacks recorded keys; like the next, only of 2.6
//	pkg files            lists the files that keys name
package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"time"
)

func start(address string) error {
	settings := readSettings()
	store := &settings.EtcdCfg
	client, err := connect(
		store.UseEmbedEtcd.GetAsBool(),
		store.EtcdEnableAuth.GetAsBool(),
		store.EtcdAuthUserName.GetValue(),
		store.EtcdAuthPassword.GetValue(),
		store.EtcdUseSSL.GetAsBool(),
		store.Endpoints.GetAsStrings(),
		store.EtcdTLSCert.GetValue(),
		store.EtcdTLSKey.GetValue(),
		store.EtcdTLSCACert.GetValue(),
		store.EtcdTLSMinVersion.GetValue(),
		store.ClientOptions()...,
	)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if _, err = client.Put(ctx, path.Join(store.MetaRootPath.GetValue(), "started"), address); err != nil {
		return err
	}
	http.HandleFunc("/{setting}", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, settings.GetWithDefault(r.PathValue("setting"), ""))
	})
	return http.ListenAndServe(address, nil)
}

// Those that read their input and take no argument.
var commands = map[string]func(io.Reader, io.Writer) error{"encode": encode}

func run(args []string) error {
	switch {
	case len(args) == 2 && args[0] == "start":
		return start(args[1])
	case len(args) == 1 && commands[args[0]] != nil:
		return commands[args[0]](os.Stdin, os.Stdout)
	case len(args) == 2 && args[0] == "enum":
		return enum(args[1], os.Stdout)
	}
	return fmt.Errorf("usage: pkg start ADDRESS | encode | enum NAME | dump | files")
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "pkg:", err)
		os.Exit(1)
	}
}
