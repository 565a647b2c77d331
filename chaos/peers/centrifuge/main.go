// The peer of `chaos bench audience`: a broadcast server on Centrifuge, the library behind Centrifugo.
//
// It subscribes every WebSocket to one channel, prints "ready", and then publishes each line of stdin to that channel.
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/centrifugal/centrifuge"
)

const channel = "room"

func main() {
	address := flag.String("listen", "127.0.0.1:8000", "address to listen on")
	tuned := flag.Bool("tuned", false, "save memory with small, pooled buffers and no writer goroutine")
	flag.Parse()
	if err := run(*address, *tuned); err != nil {
		log.Fatal(err)
	}
}

func run(address string, tuned bool) error {
	node, err := centrifuge.New(centrifuge.Config{})
	if err != nil {
		return err
	}
	node.OnConnecting(func(context.Context, centrifuge.ConnectEvent) (centrifuge.ConnectReply, error) {
		return centrifuge.ConnectReply{
			Credentials:        &centrifuge.Credentials{},
			Subscriptions:      map[string]centrifuge.SubscribeOptions{channel: {}},
			WriteDelay:         50 * time.Millisecond,
			MaxMessagesInFrame: -1,
			WriteWithTimer:     tuned,
		}, nil
	})
	node.OnConnect(func(*centrifuge.Client) {})
	if err := node.Run(); err != nil {
		return err
	}

	config := centrifuge.WebsocketConfig{}
	if tuned {
		config = centrifuge.WebsocketConfig{ReadBufferSize: 512, UseWriteBufferPool: true}
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	go func() { log.Fatal(http.Serve(listener, centrifuge.NewWebsocketHandler(node, config))) }()
	fmt.Println("ready")

	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		if _, err := node.Publish(channel, []byte(lines.Text())); err != nil {
			return err
		}
	}
	return lines.Err()
}
