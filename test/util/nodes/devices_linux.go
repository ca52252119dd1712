package nodes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	deviceplugin "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"
)

// GPU is the resource that a DevicePlugin offers.
const GPU = "example.com/gpu"

// DevicePlugin offers one imitation GPU. Unlike a resource that a test adds to a node's status, it
// is managed by the kubelet, which rejects a pod if it cannot allocate the device.
type DevicePlugin struct {
	deviceplugin.UnimplementedDevicePluginServer

	// FailOnce makes the next allocation fail.
	FailOnce atomic.Bool
}

// StartDevicePlugin starts a plugin that runs until ctx is done. After a node restarts, it needs a new plugin.
func (c *Cluster) StartDevicePlugin(ctx context.Context, node string) (*DevicePlugin, error) {
	const socket = "gpu.sock"
	listener, err := net.Listen("unix", c.HostPath(node, deviceplugin.DevicePluginPath+socket))
	if err != nil {
		return nil, err
	}

	plugin := &DevicePlugin{}
	server := grpc.NewServer()
	deviceplugin.RegisterDevicePluginServer(server, plugin)
	go func() { _ = server.Serve(listener) }() // If it fails, so does the registration.
	context.AfterFunc(ctx, server.Stop)

	kubelet, err := grpc.NewClient("unix://"+c.HostPath(node, deviceplugin.KubeletSocket), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	defer kubelet.Close()

	request := &deviceplugin.RegisterRequest{Version: deviceplugin.Version, Endpoint: socket, ResourceName: GPU}
	if _, err := deviceplugin.NewRegistrationClient(kubelet).Register(ctx, request); err != nil {
		return nil, fmt.Errorf("failed to register the device plugin on node %s: %w", node, err)
	}

	return plugin, nil
}

// GetDevicePluginOptions turns off the optional calls.
func (*DevicePlugin) GetDevicePluginOptions(context.Context, *deviceplugin.Empty) (*deviceplugin.DevicePluginOptions, error) {
	return &deviceplugin.DevicePluginOptions{}, nil
}

// ListAndWatch reports the GPU, which is healthy for as long as the stream is open.
func (*DevicePlugin) ListAndWatch(_ *deviceplugin.Empty, stream deviceplugin.DevicePlugin_ListAndWatchServer) error {
	devices := []*deviceplugin.Device{{ID: "gpu-0", Health: deviceplugin.Healthy}}
	if err := stream.Send(&deviceplugin.ListAndWatchResponse{Devices: devices}); err != nil {
		return err
	}
	<-stream.Context().Done()

	return nil
}

// Allocate adds nothing to the container. The kubelet calls it for one container at a time.
func (p *DevicePlugin) Allocate(context.Context, *deviceplugin.AllocateRequest) (*deviceplugin.AllocateResponse, error) {
	if p.FailOnce.Swap(false) {
		return nil, errors.New("the GPU does not respond")
	}

	return &deviceplugin.AllocateResponse{ContainerResponses: []*deviceplugin.ContainerAllocateResponse{{}}}, nil
}
