package pgcrypto

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"
	"golang.org/x/crypto/blowfish" //nolint:staticcheck // bcrypt is made of it, and package bcrypt takes no salt

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

const cryptAlphabet = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

var (
	cryptBase64  = base64.NewEncoding(cryptAlphabet).WithPadding(base64.NoPadding)
	bcryptBase64 = base64.NewEncoding("./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789").WithPadding(base64.NoPadding)
)

const (
	minCost, defaultCost, maxCost = 4, 6, 31
	md5Rounds                     = 1000
)

func errAlgorithm() error {
	return pgerror.New(pgerrcode.FeatureNotSupported, "only the password hashes bf ($2a$) and md5 ($1$) are supported").
		WithHint("Use gen_salt('bf').")
}

func genSalt(_ *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
	rounds := int64(0)
	if len(a) > 1 {
		rounds = a[1].Int()
	}
	switch strings.ToLower(a[0].Str()) {
	case "bf":
		if rounds == 0 {
			rounds = defaultCost
		}
		if rounds < minCost || rounds > maxCost {
			return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "gen_salt: Incorrect number of rounds")
		}
		return types.NewString(fmt.Sprintf("$2a$%02d$%s", rounds, bcryptBase64.EncodeToString(randomBytes(16)))), nil
	case "md5":
		return types.NewString("$1$" + cryptBase64.EncodeToString(randomBytes(6))), nil
	case "des", "xdes":
		return types.Null, errAlgorithm()
	}
	return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "gen_salt: Unknown salt algorithm")
}

func crypt(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
	password, salt := bytesOf(a[0]), a[1].Str()
	switch {
	case strings.HasPrefix(salt, "$2a$"):
		return bcrypt(ctx, password, salt)
	case strings.HasPrefix(salt, "$1$"):
		return md5Crypt(ctx, password, salt)
	case len(salt) < 2:
		return types.Null, errSalt()
	}
	return types.Null, errAlgorithm()
}

func errSalt() error { return pgerror.New(pgerrcode.InvalidParameterValue, "invalid salt") }

// bcrypt hashes with a setting of the form $2a$cost$salt.
func bcrypt(ctx *builtins.EvalContext, password []byte, setting string) (types.Datum, error) {
	const saltAt, saltEnd, maxKey = 7, 29, 72
	if len(setting) < saltEnd || setting[saltAt-1] != '$' {
		return types.Null, errSalt()
	}
	cost, err := strconv.ParseUint(setting[4:6], 10, 8)
	if err != nil || cost < minCost || cost > maxCost {
		return types.Null, errSalt()
	}
	salt, err := bcryptBase64.DecodeString(setting[saltAt:saltEnd])
	if err != nil || len(salt) != 16 {
		return types.Null, errSalt()
	}
	n := min(len(password), maxKey)
	key := make([]byte, n+1) // with the NUL that ends a C string
	copy(key, password[:n])
	c, err := blowfish.NewSaltedCipher(key, salt)
	if err != nil {
		return types.Null, err
	}
	for range uint64(1) << cost {
		if ctx.Stop() {
			return types.Null, ctx.Refusal()
		}
		blowfish.ExpandKey(key, c)
		blowfish.ExpandKey(salt, c)
	}
	text := []byte("OrpheanBeholderScryDoubt")
	for at := 0; at < len(text); at += blowfish.BlockSize {
		for range 64 {
			c.Encrypt(text[at:], text[at:])
		}
	}
	return types.NewString(setting[:saltAt] + bcryptBase64.EncodeToString(salt) + bcryptBase64.EncodeToString(text[:len(text)-1])), nil
}

// md5Crypt is FreeBSD's password hash, with a setting of the form $1$salt.
func md5Crypt(ctx *builtins.EvalContext, password []byte, setting string) (types.Datum, error) {
	salt, _, _ := strings.Cut(setting[3:min(len(setting), 11)], "$")
	h := md5.New()
	write := func(parts ...[]byte) {
		for _, p := range parts {
			h.Write(p)
		}
	}
	either := func(first bool, a, b []byte) []byte {
		if first {
			return a
		}
		return b
	}
	write(password, []byte(salt), password)
	sum := h.Sum(nil)
	h.Reset()
	write(password, []byte("$1$"+salt))
	for n := len(password); n > 0; n -= md5.Size {
		write(sum[:min(n, md5.Size)])
	}
	for n := len(password); n > 0; n >>= 1 {
		write(either(n&1 != 0, []byte{0}, password[:1]))
	}
	sum = h.Sum(nil)
	for i := range md5Rounds {
		if ctx.Stop() {
			return types.Null, ctx.Refusal()
		}
		h.Reset()
		write(either(i&1 != 0, password, sum), either(i%3 != 0, []byte(salt), nil), either(i%7 != 0, password, nil), either(i&1 != 0, sum, password))
		sum = h.Sum(nil)
	}
	out := []byte("$1$" + salt + "$")
	for _, group := range [][]int{{0, 6, 12}, {1, 7, 13}, {2, 8, 14}, {3, 9, 15}, {4, 10, 5}, {11}} {
		v := 0
		for _, i := range group {
			v = v<<8 | int(sum[i])
		}
		for range len(group) + 1 {
			out, v = append(out, cryptAlphabet[v&0x3f]), v>>6
		}
	}
	return types.NewText(out), nil
}
