package main

import (
	"crypto/tls"
	"io"
	"net"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

// reachable returns the addresses to dial. The library's clients take no certificate, so with TLS
// each member gets a tunnel on loopback.
func reachable(list string) []string {
	members := strings.Split(list, ",")
	if *caFile == "" {
		return members
	}
	files := transport.TLSInfo{TrustedCAFile: *caFile, CertFile: *certFile, KeyFile: *keyFile}
	config := must(files.ClientConfig())
	config.NextProtos = []string{"h2"}
	for i, member := range members {
		listener := must(net.Listen("tcp", "127.0.0.1:0"))
		members[i] = listener.Addr().String()
		go func() {
			for {
				go tunnel(must(listener.Accept()), member, config)
			}
		}()
	}
	return members
}

// tunnel passes every error on by closing the other side.
func tunnel(near net.Conn, member string, config *tls.Config) {
	defer near.Close()
	far, err := tls.Dial("tcp", member, config)
	if err != nil {
		return
	}
	go func() {
		defer far.Close()
		_, _ = io.Copy(far, near)
	}()
	_, _ = io.Copy(near, far)
}
