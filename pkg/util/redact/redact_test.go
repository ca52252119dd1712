package redact

import (
	"regexp"
	"strings"
	"testing"
)

func TestMaskSecrets(t *testing.T) {
	// Each § is a placeholder for a secret.
	for _, template := range []string{
		// Command lines
		"HF_TOKEN=§ python train.py --lr=0.1",
		`export WANDB_API_KEY="§"; run`,
		"--db-password='§' --max_tokens=4096",
		"hf login --token § && run --epochs 3",
		"run --use-auth --password §",
		"run --api-key \\\n  §",
		"--env=HF_TOKEN=§",
		`RUN="HF_TOKEN=§ train"`,
		"AWS_SECRET_ACCESS_KEY=§ accessToken=§ auth=",
		"wandb login --relogin § && docker login -u me -p § registry.example.com",
		`wandb login "§"; wandb login --host https://wandb.example.com §`,
		// Python, including the call that the Kubeflow SDK appends to a training function
		"train(**{'hf_token': '§'})",
		"train(**{'lr': 0.01, 'env': {'WANDB_API_KEY': '§'}, 'max_tokens': 512})",
		`login(token="§", add_to_git_credential=True)`,
		`wandb.login(key='§')`,
		"run --wandb_key § --hf_key=§ --key § --api_key_name § --secret_input_key § OPENAI_KEY=§",
		`token = "§"` + "\n" + `password= b'§'`,
		`def train(hf_token: str = "§", lr: float = 0.1):`,
		`os.environ["HF_TOKEN"] = "§"`,
		`os.environ.setdefault("HF_TOKEN", "§")`,
		`subprocess.run(["hf", "login", "--token", "§"])`,
		`secret = """§"""`,
		// JSON, YAML and INI
		`{"apiKey":"§","epochs":3}`,
		`--config "{\"client_secret\": \"§\", \"epochs\": 3}"`,
		`[{"name": "HF_TOKEN", "value": "§"}]`,
		"- name: HF_TOKEN\n  value: §\n",
		"password: §\nuser: me",
		"aws_secret_access_key = §\n",
		// Headers
		`curl -H "Authorization: Bearer §" -H 'X-Api-Key: §' https://example.com`,
		`headers={'Authorization': 'Basic §'}`,
		"Cookie: §\r\nAccept: */*",
		"curl -u me:§ https://example.com",
		// URLs
		"DATA=https://example.com/?token=§&n=1",
		"s3://§@bucket/data",
		"https://b.s3.amazonaws.com/a?X-Amz-Credential=§&X-Amz-Expires=60&X-Amz-Security-Token=§&X-Amz-Signature=§",
		"https://storage.googleapis.com/b/a?X-Goog-Signature=§",
		"https://a.blob.core.windows.net/c?sp=r&sig=§",
		"-----BEGIN RSA PRIVATE KEY-----§-----END RSA PRIVATE KEY-----",
	} {
		for _, secret := range []string{"abc", "9fA2-x_Q%2B8"} {
			expectMasked(t, strings.ReplaceAll(template, "§", secret), strings.ReplaceAll(template, "§", MaskedValue))
		}
	}
	for text, want := range map[string]string{
		`PASSWORD="a \" b" DB_PASS=1234 run`:                   `PASSWORD="(masked)" DB_PASS=(masked) run`,
		`token='truncated in the mid`:                          `token='(masked)`,
		"s3://id:wJal/K7MD+/bPx@bucket/data":                   "s3://(masked)@bucket/data",
		"postgres://me:p@ss@db:5432/name":                      "postgres://(masked)@db:5432/name",
		"https://me@example.com:7/b@c/d@host/ me@example.com":  "https://(masked)@host/ me@example.com",
		"redis://:/abc@cache":                                  "redis://(masked)@cache",
		"Cookie: a=1; b=2":                                     "Cookie: (masked)",
		"login('hf_" + strings.Repeat("a", 34) + "')":          "login('(masked)')",
		"got eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIn0.c2ln instead": "got (masked) instead",
	} {
		expectMasked(t, text, want)
	}
}

func TestSettingAfterKnownToken(t *testing.T) {
	expectMasked(t, "token=hf_"+strings.Repeat("a", 34)+",password: hunter2", "token=(masked),password: (masked)")
}

func TestMaskSecretsKeepsOtherText(t *testing.T) {
	for _, text := range []string{
		"{'loss': 1.2, 'mean_token_accuracy': 0.71, 'num_tokens': 4096.0, 'token_acc': '0.7'}",
		"mean_token_accuracy=0.71,loss_per_token=1e-3 token_loss=nan pass_rate=12.5% forward_pass: 31ms token_acc=tensor(0.7)",
		`{"name": "mean_token_accuracy", "value": "0.71"}`,
		"TOKENIZERS_PARALLELISM=false --max_token_length 512",
		`tokenizer.pad_token = tokenizer.eos_token; eos_token="</s>"`,
		`token = os.environ["HF_TOKEN"]; sorted(rows, key=lambda row: row[0]); columns = ["token", "label"]`,
		`hf login --token $HF_TOKEN --password "${PASSWORD}"`,
		"https://example.com/a@b",
		"    full_key: optimizer.lr\n    full_key: model.layers[0]._target_",
		"docker://registry:5000/train@sha256:0a1b http://[::1]:80/a@b",
		"author=me monkey=1 keyboard=us compass=n",
		"key: nvidia.com/gpu",
		`train.py --input_key question --label-key=answer_1 --json-keys text,title --key_column id data.prompt_key='messages' --metric_key eval/loss`,
		`failed to fetch anonymous token: unexpected status; secret "hf-token" not found`,
	} {
		expectMasked(t, text, text)
	}
}

// expectMasked checks that MaskSecrets returns want and is idempotent.
func expectMasked(t *testing.T, text, want string) {
	t.Helper()
	for _, input := range []string{text, want} {
		if got := MaskSecrets(input); got != want {
			t.Errorf("MaskSecrets(%q) = %q, want %q", input, got, want)
		}
	}
}

func TestSanitize(t *testing.T) {
	for name, tc := range map[string]struct{ text, want string }{
		"lines, tabs and Unicode":            {"Traceback:\n\tloss ≥ 1\n", "Traceback:\n\tloss ≥ 1\n"},
		"colors":                             {"\x1b[1;31mValueError\x1b[0m: bad", "ValueError: bad"},
		"control characters":                 {"a\r\x00\b\x7f\u009b\x1b\u202eb", "ab"},
		"secret split by an escape sequence": {"\x1b[1mHF_TOKEN\x1b[0m=abc", "HF_TOKEN=(masked)"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := Sanitize(tc.text); got != tc.want {
				t.Errorf("Sanitize(%q) = %q, want %q", tc.text, got, tc.want)
			}
		})
	}
}

func TestMaskSecretsKnowsEverySecretName(t *testing.T) {
	// The longer words of the expression are its names, and the prefixes of names that end in "key".
	for _, word := range regexp.MustCompile(`[a-z]{3,}`).FindAllString(secretNameRegexp.String(), -1) {
		name := strings.ToUpper(word)
		if masked := MaskSecrets(name+"=hunter2") != name+"=hunter2"; masked != IsSecret(name, "hunter2") {
			t.Errorf("MaskSecrets and IsSecret disagree about %s: add it to secretNameHints", name)
		}
	}
}

func TestDataKeyWithRandomValue(t *testing.T) {
	expectMasked(t, "--input_key 3f9a0c71d2e84b56a7c1 --wandb_key word", "--input_key (masked) --wandb_key (masked)")
}

func TestDataKeyWithRandomLetters(t *testing.T) {
	expectMasked(t, "CONTENT_KEY=kQzRwTnXbVmLpYhG QUERY_KEY=xKvb/QmZr_pLtW42", "CONTENT_KEY=(masked) QUERY_KEY=(masked)")

	const ordinary = "--text_key TEXT --label_key Answer --input_key questionText"
	expectMasked(t, ordinary, ordinary)
}
