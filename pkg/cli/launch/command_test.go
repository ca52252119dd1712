package launch

import (
	"strings"
	"testing"
)

func TestCommand(t *testing.T) {
	for _, tc := range []struct{ args, framework, want string }{
		{args: "train.py --log x $(HOME) it's", framework: "torch", want: `torchrun -- train.py --log x '$$(HOME)' 'it'\''s'`},
		{args: "python3 -u bin/train -m x", framework: "torch", want: "torchrun -- bin/train -m x"},
		{args: "-m p.train a", framework: "torch", want: "torchrun -m -- p.train a"},
		{args: "python -m p.train", framework: "jax", want: "python -u -m p.train"},
		{args: "train.py", want: "python -u train.py"},
		{args: "python -m torch.distributed.run a.py", framework: "torch", want: "python -u -m torch.distributed.run a.py"},
		{args: "python -O train.py", framework: "torch", want: "python -O train.py"},
		{args: "python", framework: "torch", want: "python"},
		{args: "accelerate launch train.py", framework: "torch", want: "accelerate launch train.py"},
	} {
		if got := Quote(Parse(strings.Fields(tc.args)).Command(tc.framework)); got != tc.want {
			t.Errorf("%s with framework %q: got %s, want %s", tc.args, tc.framework, got, tc.want)
		}
	}
}
