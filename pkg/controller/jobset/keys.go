package jobset

import (
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/binary"
	"fmt"

	"golang.org/x/crypto/ssh"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/util/keyutil"

	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/render/framework"
)

// generateKeySecret returns a copy of the desired Secret, populated with newly generated keys.
func generateKeySecret(desired *render.KeySecret) (*corev1.Secret, error) {
	secret := desired.Secret.DeepCopy()
	switch desired.Kind {
	case framework.KeyKindSSH:
		private, public, err := newSSHKey()
		if err != nil {
			return nil, fmt.Errorf("failed to generate an SSH key: %w", err)
		}
		secret.Type = corev1.SecretTypeSSHAuth
		secret.Data = map[string][]byte{framework.SSHPrivateKey: private, framework.SSHPublicKey: public}
		return secret, nil
	case framework.KeyKindCurve:
		certificate, err := newCurveCertificate(desired.Secret.Name)
		if err != nil {
			return nil, fmt.Errorf("failed to generate a CURVE certificate: %w", err)
		}
		secret.Data = map[string][]byte{framework.CurveCertificate: certificate}
		return secret, nil
	}

	return nil, fmt.Errorf("unsupported key kind %q", desired.Kind)
}

// newSSHKey generates an ECDSA P-256 key pair, which OpenSSH also accepts in FIPS mode.
func newSSHKey() (private, public []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}

	private, err = keyutil.MarshalPrivateKeyToPEM(key)
	if err != nil {
		return nil, nil, err
	}

	authorized, err := ssh.NewPublicKey(&key.PublicKey)
	if err != nil {
		return nil, nil, err
	}

	return private, ssh.MarshalAuthorizedKey(authorized), nil
}

// newCurveCertificate generates the Curve25519 key pair that Flux uses, as a ZeroMQ certificate.
func newCurveCertificate(name string) ([]byte, error) {
	key, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, "metadata\n    name = %q\ncurve\n    public-key = \"%s\"\n    secret-key = \"%s\"\n",
		name, encodeZ85(key.PublicKey().Bytes()), encodeZ85(key.Bytes())), nil
}

// encodeZ85 encodes data, whose length must be a multiple of four, as specified by ZeroMQ RFC 32.
func encodeZ85(data []byte) string {
	const digits = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#"
	out := make([]byte, 0, len(data)/4*5)
	for ; len(data) >= 4; data = data[4:] {
		number := binary.BigEndian.Uint32(data)
		var chunk [5]byte
		for i := range chunk {
			chunk[4-i] = digits[number%85]
			number /= 85
		}
		out = append(out, chunk[:]...)
	}
	return string(out)
}
