package atoll

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math/big"
	"strconv"

	batchv1 "github.com/pulumi/pulumi-kubernetes/sdk/v4/go/kubernetes/batch/v1"
	corev1 "github.com/pulumi/pulumi-kubernetes/sdk/v4/go/kubernetes/core/v1"
	"github.com/pulumi/pulumi/sdk/v3/go/pulumi"

	"github.com/atolldb/atoll/infra/pki"
)

// newPassword returns a random password.
func newPassword() string {
	b := make([]byte, 32)
	_, _ = rand.Read(b) // never fails
	return passwordOf(b)
}

// passwordOf writes 256 bits as 24 letters and digits: 142 bits.
func passwordOf(b []byte) string {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
	out, n, base, digit := make([]byte, 24), new(big.Int).SetBytes(b), big.NewInt(int64(len(alphabet))), new(big.Int)
	for i := range out {
		n.DivMod(n, base, digit)
		out[i] = alphabet[digit.Int64()]
	}
	return string(out)
}

// password is the superuser's: the first one is random, and the bootstrap sets it. Each later one is a pure
// function of a seed and its number, so that it is the same in every run.
func (b *builder) password(first, seed *corev1.Secret) pulumi.StringOutput {
	n := b.n.PasswordRotation
	if n == 1 {
		return pulumi.ToSecret(secretText(first, "password")).(pulumi.StringOutput)
	}
	later := seed.Data.ApplyT(func(data map[string]string) (string, error) {
		s, err := base64.StdEncoding.DecodeString(data["seed"])
		if err != nil || len(s) != pki.SeedBytes {
			return "", fmt.Errorf("the Secret with the passwords' seed was changed by hand; restore it from a backup")
		}
		derived, err := hkdf.Key(sha256.New, s, nil, "atoll superuser password "+strconv.Itoa(n), 32)
		return passwordOf(derived), err
	})
	return pulumi.ToSecret(later).(pulumi.StringOutput)
}

// setPassword gives the superuser the password of a rotation: once for each, so that a password that
// was changed by hand since is not taken back by the next image.
func (b *builder) setPassword(after pulumi.Resource) (*batchv1.Job, error) {
	rotation := strconv.Itoa(b.n.PasswordRotation)
	name := b.n.Name + "-password-" + rotation
	encoded := b.c.Password.ApplyT(func(p string) string { return base64.StdEncoding.EncodeToString([]byte(p)) }).(pulumi.StringOutput)
	secret, err := corev1.NewSecret(b.ctx, b.name+"-password", &corev1.SecretArgs{Metadata: b.n.meta(name, nil), Data: pulumi.StringMap{"password": encoded}}, b.in()...)
	if err != nil {
		return nil, err
	}
	job, err := newJob(b.ctx, b.name+"-set-password", b.n, jobSpec{
		Step: "password-" + rotation, Once: true, Login: true, Password: name,
		Args: []string{"password", Superuser, "--password-file=" + superuserDir + "/password"},
	}, b.in(pulumi.DependsOn([]pulumi.Resource{after, secret}))...)
	if err != nil {
		return nil, err
	}
	// A first update waits for nothing: without its outputs, the next one would refuse its own cluster.
	b.c.PasswordSet = pulumi.Int(b.n.PasswordRotation).ToIntOutput()
	if b.passwordSet != nil && *b.passwordSet != b.n.PasswordRotation {
		b.c.PasswordSet = job.ID().ApplyT(func(pulumi.ID) int { return b.n.PasswordRotation }).(pulumi.IntOutput)
	}
	return job, nil
}
