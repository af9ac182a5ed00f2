package pgcrypto

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"strings"

	"github.com/jackc/pgerrcode"
	"golang.org/x/crypto/blowfish" //nolint:staticcheck // pgcrypto offers it

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// rawCipher is what the arguments of encrypt and decrypt ask for.
type rawCipher struct {
	block    cipher.Block
	iv       []byte
	ecb, pad bool
}

// errCipher is how the function fails: what is "encrypt" or "decrypt".
func errCipher(what string, a []types.Datum, reason string) error {
	if len(a) == 4 {
		what += "_iv"
	}
	return pgerror.New(pgerrcode.ExternalRoutineInvocationException, "%s error: %s", what, reason)
}

// newRawCipher reads the arguments: data, key, perhaps an initialization vector, and algorithm[-mode][/pad:padding].
func newRawCipher(what string, a []types.Datum) (*rawCipher, error) {
	spec := strings.ToLower(types.TruncateName(a[len(a)-1].Str()))
	unknown := pgerror.New(pgerrcode.InvalidParameterValue, "Cannot use \"%s\": No such cipher algorithm", spec)
	name, option, _ := strings.Cut(spec, "/")
	if option != "" && option != "pad:pkcs" && option != "pad:none" {
		return nil, unknown
	}
	algorithm, mode, _ := strings.Cut(name, "-")
	c := &rawCipher{ecb: mode == "ecb", pad: option != "pad:none"}
	key := a[1].Bytes()
	var err error
	switch {
	case algorithm == "des" || algorithm == "3des" || algorithm == "des3" || algorithm == "cast5" || name == "bf-cfb":
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "cipher \"%s\" is not supported", name).WithHint("Use aes.")
	case mode != "" && mode != "cbc" && mode != "ecb":
		return nil, unknown
	case algorithm == "aes" || algorithm == "rijndael":
		c.block, err = aes.NewCipher(resized(key, min(max(16, (len(key)+7)/8*8), 32)))
	case algorithm == "bf" || algorithm == "blowfish":
		c.block, err = blowfish.NewCipher(key[:min(len(key), 56)])
	default:
		return nil, unknown
	}
	if err != nil {
		return nil, errCipher(what, a, "Cipher cannot be initialized")
	}
	c.iv = make([]byte, c.block.BlockSize())
	if len(a) == 4 {
		copy(c.iv, a[2].Bytes())
	}
	return c, nil
}

// resized returns a copy of b that is cut, or filled with zeros, to n bytes.
func resized(b []byte, n int) []byte {
	out := make([]byte, n)
	copy(out, b)
	return out
}

// run changes whole blocks in place. one is for a single block, chained for CBC.
func (c *rawCipher) run(ctx *builtins.EvalContext, data []byte, one func(dst, src []byte), chained cipher.BlockMode) error {
	for len(data) > 0 {
		if ctx.Stop() {
			return ctx.Refusal()
		}
		piece := data[:min(len(data), pieceBytes)]
		data = data[len(piece):]
		if !c.ecb {
			chained.CryptBlocks(piece, piece)
			continue
		}
		for ; len(piece) > 0; piece = piece[len(c.iv):] {
			one(piece, piece)
		}
	}
	return nil
}

func encrypt(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
	c, err := newRawCipher("encrypt", a)
	if err != nil {
		return types.Null, err
	}
	data, size := bytes.Clone(a[0].Bytes()), len(c.iv)
	if n := size - len(data)%size; c.pad {
		data = append(data, bytes.Repeat([]byte{byte(n)}, n)...)
	} else if n != size {
		return types.Null, errCipher("encrypt", a, "Encryption failed")
	}
	return types.NewBytes(data), c.run(ctx, data, c.block.Encrypt, cipher.NewCBCEncrypter(c.block, c.iv))
}

func decrypt(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
	c, err := newRawCipher("decrypt", a)
	if err != nil {
		return types.Null, err
	}
	data, size := bytes.Clone(a[0].Bytes()), len(c.iv)
	failed := errCipher("decrypt", a, "Decryption failed")
	if len(data)%size != 0 || c.pad && len(data) == 0 {
		return types.Null, failed
	}
	if err := c.run(ctx, data, c.block.Decrypt, cipher.NewCBCDecrypter(c.block, c.iv)); err != nil || !c.pad {
		return types.NewBytes(data), err
	}
	n := int(data[len(data)-1])
	if n == 0 || n > size || !bytes.HasSuffix(data, bytes.Repeat([]byte{byte(n)}, n)) {
		return types.Null, failed
	}
	return types.NewBytes(data[:len(data)-n]), nil
}
