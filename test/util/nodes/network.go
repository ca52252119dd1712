package nodes

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// familiesEnv is the environment variable that selects the IP families of the nodes, pods and
// Services. The first is the primary family.
const familiesEnv = "TRAINJOB_IP_FAMILIES"

// family holds the network settings for one IP family. Its fields are exported for the node's
// configuration file and templates.
type family struct {
	Name corev1.IPFamily
	// BridgeNetwork contains the addresses of the control plane and of the nodes.
	BridgeNetwork    netip.Prefix
	PodNetwork       netip.Prefix
	ServiceNetwork   netip.Prefix
	DefaultRoute     netip.Prefix
	ForwardingSysctl string
}

var ipv4 = family{
	Name:             corev1.IPv4Protocol,
	BridgeNetwork:    netip.MustParsePrefix("10.250.0.0/24"),
	PodNetwork:       netip.MustParsePrefix("10.244.0.0/16"),
	ServiceNetwork:   netip.MustParsePrefix("10.0.0.0/24"),
	DefaultRoute:     netip.MustParsePrefix("0.0.0.0/0"),
	ForwardingSysctl: "/proc/sys/net/ipv4/ip_forward",
}

var ipv6 = family{
	Name:             corev1.IPv6Protocol,
	BridgeNetwork:    netip.MustParsePrefix("fd77:250::/64"),
	PodNetwork:       netip.MustParsePrefix("fd77:244::/56"),
	ServiceNetwork:   netip.MustParsePrefix("fd77:96::/112"),
	DefaultRoute:     netip.MustParsePrefix("::/0"),
	ForwardingSysctl: "/proc/sys/net/ipv6/conf/all/forwarding",
}

// parseFamilies returns the families that a value of familiesEnv selects.
func parseFamilies(value string) ([]family, error) {
	switch cmp.Or(value, "IPv4") {
	case "IPv4":
		return []family{ipv4}, nil
	case "IPv6":
		return []family{ipv6}, nil
	case "IPv4,IPv6":
		return []family{ipv4, ipv6}, nil
	case "IPv6,IPv4":
		return []family{ipv6, ipv4}, nil
	default:
		return nil, fmt.Errorf(`invalid %s=%q: set it to "IPv4", "IPv6", "IPv4,IPv6" or "IPv6,IPv4"`, familiesEnv, value)
	}
}

// host identifies an interface on the bridge. It is the last byte of its IP and MAC addresses.
type host byte

// gatewayHost is the interface of the control plane.
const gatewayHost host = 1

// nodeHost returns the interface of the node with the given index in Names.
func nodeHost(index int) host { return host(11 + index) }

func (h host) hardwareAddress() string {
	return net.HardwareAddr{0x02, 0, 0, 0, 0, byte(h)}.String()
}

// address returns the IP address of an interface on the bridge.
func (f family) address(h host) string {
	address := net.IP(f.BridgeNetwork.Addr().AsSlice())
	address[len(address)-1] = byte(h)
	return address.String()
}

// PodCIDR returns the part of PodNetwork for the node with the given index in Names.
func (f family) PodCIDR(index int) netip.Prefix {
	address := f.PodNetwork.Addr().AsSlice()
	address[f.PodNetwork.Bits()/8] = byte(1 + index)
	first, _ := netip.AddrFromSlice(address) // The length is unchanged, and therefore valid.
	return netip.PrefixFrom(first, f.PodNetwork.Bits()+8)
}

func (f family) enableForwarding() error {
	return os.WriteFile(f.ForwardingSysctl, []byte("1"), 0o644)
}

// addAddress gives a device the IP address of an interface on the bridge.
func (f family) addAddress(h host, device string) error {
	command := fmt.Sprintf("ip addr replace %s/%d dev %s", f.address(h), f.BridgeNetwork.Bits(), device)
	if f.Name == corev1.IPv6Protocol {
		// No server can listen on an address until its duplicate address detection has finished.
		command += " nodad"
	}
	return runCommands(command)
}

// addRouteToNode routes the traffic for a node's pods through a device. It also adds a permanent
// neighbor entry for the node. Without it, connections to a disconnected node would fail quickly
// with "no route to host". In a routed network, they time out.
func (f family) addRouteToNode(index int, device string) error {
	node := nodeHost(index)
	return runCommands(
		fmt.Sprintf("ip route replace %s via %s", f.PodCIDR(index), f.address(node)),
		fmt.Sprintf("ip neighbor replace %s lladdr %s dev %s nud permanent", f.address(node), node.hardwareAddress(), device),
	)
}

// joinFamilies returns a setting of each family, in the form that the flags of Kubernetes take.
func joinFamilies(families []family, setting func(family) string) string {
	var values []string
	for _, f := range families {
		values = append(values, setting(f))
	}
	return strings.Join(values, ",")
}
