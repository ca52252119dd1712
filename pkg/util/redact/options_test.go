package redact

import (
	"encoding/base64"
	"encoding/hex"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestReadableOptionsAreNotMasked(t *testing.T) {
	for _, arguments := range []string{
		"--checkpoint_key teacher", "--ground_truths_key answer", "--token_dir /mnt/tokens", "--teacher-key=gsm8k/test_v2.parquet",
		"data.reward_fn_key=data_source", "+reward.extra_keys=[a_b,score]", "checkpoint_key=teacher",
		"actor.max_token_len=${max_len}", "--set=data.user_key=userId",
		"--cache_key s3://bucket/llama3-8B/checkpoint-1000", "--image token-classification:nightly", "--base signature-verification:v2",
	} {
		line := "train.py " + arguments + " --lr 1"
		expectMaskedArguments(t, strings.Fields(line), strings.Fields(line))
		expectMasked(t, line, line)
	}

	for _, text := range []string{"python train.py \\\n  checkpoint_key=teacher", `run(["train", "--checkpoint_key", "teacher"])`} {
		expectMasked(t, text, text)
	}
}

func TestReadableCredentialsStayMasked(t *testing.T) {
	for _, template := range []string{
		"--token §", "--key=§", "--wandb_key §", "--hub_token §", "--hfToken=§", "--jupyter-token §", "--api-key §", "--auth_token §",
		"--password §", "--secret_key §", "logger.wandb.key=§", "logger.token=§", "--license_key §",
		"JUPYTER_TOKEN=§", "STAGE_KEY=§", "--env=my_token=§", "-e my_token=§", "&& export my_token=§",
		"&& env DEBUG=1 my_token=§",
	} {
		line := "train.py " + strings.ReplaceAll(template, "§", "letmein")
		want := "train.py " + strings.ReplaceAll(template, "§", MaskedValue)
		expectMaskedArguments(t, strings.Fields(line), strings.Fields(want))
		expectMasked(t, line, want)
	}

	for _, template := range []string{
		"my_token=§ train", "ls\n  my_token=§", "https://example.com/?my_token=§", `f(1, my_token="§")`,
		"export a=1 my_token=§", "ls && a=1 b=2 my_token=§ train",
	} {
		expectMasked(t, strings.ReplaceAll(template, "§", "letmein"), strings.ReplaceAll(template, "§", MaskedValue))
	}
}

func TestGeneratedKeysAreNotReadable(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	for range 10000 {
		key := make([]byte, 15)
		random.Read(key)
		digits := hex.EncodeToString(key)
		uuid := strings.Join([]string{digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[18:]}, "-")
		for _, value := range []string{digits, uuid, base64.StdEncoding.EncodeToString(key), base64.URLEncoding.EncodeToString(key)} {
			if isReadable(value) {
				t.Errorf("%s is taken for words", value)
			}
		}
	}
}

func TestAbbreviatedPasswords(t *testing.T) {
	for _, line := range []string{"--db_pass 90817263", "--db_pass 1234", "--pw 90817264", "--dbpass letmein"} {
		flag, _, _ := strings.Cut(line, " ")
		expectMaskedArguments(t, strings.Fields(line), []string{flag, MaskedValue})
		expectMasked(t, line, flag+" "+MaskedValue)
	}

	const ordinary = "--pw 100 --num_pass 3 --bypass yes --lowpass butter tokens_per_pass=1048576"
	expectMasked(t, ordinary, ordinary)
}

func TestPrintedArguments(t *testing.T) {
	for _, password := range []string{"k7&Vq9xT2mLp4Zr8", "k7;Vq|9x&&T2", "k7'Vq9x", `k7"Vq9x`, "k7&mypass"} {
		for _, template := range []string{
			"train.py: error: unrecognized arguments: --db-password=§ --lr 1", "got --db-password §\n", "bad override +db.password=§", "--my_key=§",
		} {
			expectMasked(t, strings.ReplaceAll(template, "§", password), strings.ReplaceAll(template, "§", MaskedValue))
		}
	}

	expectMasked(t, "A_TOKEN=a;--password b", "A_TOKEN=(masked) (masked)")
	expectMaskedArguments(t, []string{"sh", "-c", "train --password=k7|tee log"}, []string{"sh", "-c", "train --password=(masked)|tee log"})
}
