package redact

import (
	"slices"
	"strings"
	"testing"
)

func expectMaskedArguments(t *testing.T, args, want []string) {
	t.Helper()
	for _, input := range [][]string{args, want} {
		if got := MaskArguments(input); !slices.Equal(got, want) {
			t.Errorf("MaskArguments(%q) = %q, want %q", input, got, want)
		}
	}
}

func TestMaskArgumentsMasksWholeValues(t *testing.T) {
	secrets := []string{"$Vq9xT2mLp4Zr8", "${Vq9x", "[1,Vq9x", "os.get(Vq9x", "12&Vq9x", "null;Vq9x", "Vq9x=", "'Vq9x"}
	for _, character := range "&;|\"' \n,)}]\\$" {
		secrets = append(secrets, "k7"+string(character)+"Vq9xT2mLp4Zr8", "Vq9xT2mLp4Zr8"+string(character))
	}

	for _, template := range []string{
		"--db-password=§", "--hf_token §", "-api-key §", "++wandb.api_key=§", "--env=HF_TOKEN=§", "-c DB_PW=§",
	} {
		fill := func(value string) []string {
			args := strings.Fields("train " + template + " --lr 1")
			for i := range args {
				args[i] = strings.ReplaceAll(args[i], "§", value)
			}

			return args
		}
		for _, secret := range secrets {
			expectMaskedArguments(t, fill(secret), fill(MaskedValue))
		}
	}
}

func TestMaskArgumentsMasksScriptsAsText(t *testing.T) {
	expectMaskedArguments(t, []string{"sh", "-c", `train --password k7\&Vq\ 9x; ls`}, []string{"sh", "-c", "train --password (masked); ls"})
	expectMaskedArguments(t, []string{"bash", "-ec", "HF_TOKEN=abc train && ls"}, []string{"bash", "-ec", "HF_TOKEN=(masked) train && ls"})
	expectMaskedArguments(t, []string{"--config", `{"token": "a b", "lr": 1}`}, []string{"--config", `{"token": "(masked)", "lr": 1}`})
}

func TestTrainingFlagsAreNotMasked(t *testing.T) {
	for _, line := range []string{
		"--token_mixer=conv --token_dtype=uint16 --stop_token END --stop_token=<|im_end|> --token_weights 0.5,0.25",
		"--run_name sk-bert-finetune-lr-0001 --output_dir=out/xlmr-sk-finetune-lr-3e-5-seed-42 --pat 5 --pw 0.5 --data_path data/train",
		"--hf_token $(HF_TOKEN) --password=$(DB_PASSWORD) --use_auth_token --do_train",
		// Megatron-LM and ms-swift
		"--moe-token-dispatcher-type alltoall --moe-token-drop-policy probs --tokenizer-type GPT2BPETokenizer --json-keys text",
		"--new_special_tokens examples/train/new_special_tokens/tokens.txt --kv-channels 128 --num-query-groups 4",
		// diffusers and sd-scripts
		"--placeholder_token=<dog-remy> --initializer_token=dog --token_string bxthoai --num_vectors_per_token 1 --token_abstraction TOK",
		// ESPnet and latent diffusion
		"--token_list data/en_token_list/bpe_unigram5000/tokens.txt --src_token_list=/data/bpe500/tokens.txt",
		"model.cond_stage_key=txt model.params.first_stage_key=jpg --metric_key_prefix eval",
		// transformers, TRL, fairseq and OpenRLHF
		"--eos_token <|im_end|> --pad_token [PAD] --forced_bos_token ro_RO --ignore_pad_token_for_loss true --max-tokens 4096",
		"--input_key question --label_key answer data.prompt_key=prompt actor.loss_agg_mode=token-mean actor.ppo_max_token_len_per_gpu=24000",
	} {
		expectMaskedArguments(t, strings.Fields(line), strings.Fields(line))
		expectMasked(t, line, line)
	}
}

func TestCredentialsWithTheNamesOfTrainingFlags(t *testing.T) {
	for _, line := range []string{
		"--token_value=3f9a0c71d2e84b56a7c1", "HF_TOKEN_READ=kQzRwTnXbVmLpYhG", "--token_secret=word", "--secret_token_name=word",
		"--stop_token=hf_" + strings.Repeat("aB3", 12), "--password=<word>", "GH_PAT=word", "DB_PW=1234",
		"--token_list=3f9a0c71d2e84b56a7c1,/kQzRwTnXbVmLpYhG", "--token_list=/kQzRwTnXbVmLpYhG/3f9a0c71d2", "--secret_token_list=a.txt",
		"--hf_token=a.txt", "STAGE_KEY=word", "--cond_stage_key=3f9a0c71d2e84b56a7c1", "--api_key_prefix=word",
		"--metric_key_prefix=kQzRwTnXbVmLpYhG",
	} {
		name, _, _ := strings.Cut(line, "=")
		expectMaskedArguments(t, []string{line}, []string{name + "=" + MaskedValue})
	}
}

func TestKnownFormats(t *testing.T) {
	for _, token := range []string{
		"sk-" + strings.Repeat("aB3", 16), "sk-" + strings.Repeat("a3", 16), "sk-or-v1-" + strings.Repeat("a3", 32),
		"sk-proj-" + strings.Repeat("aB3_x-", 20), "sk-ant-api03-" + strings.Repeat("aB3_x-", 15), "ghp_" + strings.Repeat("aB3", 12),
		"wandb_v1_" + strings.Repeat("aB3", 9) + "_" + strings.Repeat("aB3", 16),
	} {
		expectMasked(t, "got "+token+".", "got (masked).")
		if !ContainsToken("a="+token) || MaskLabel(token) != MaskedValue || MaskLabel("a."+token) != "a."+token {
			t.Errorf("%s: want a token, which is masked only as the whole value of a label", token)
		}
	}

	for _, public := range []string{"https://hooks.slack.com/services/", "https://discord.com/api/webhooks/"} {
		expectMasked(t, public+"T01/B02/aB3-x ok", public+"(masked) ok")
	}
}

func TestMaskSecretsInQuotedCommandLine(t *testing.T) {
	expectMasked(t, `t.py '--db-password=k7&V '\''q9' --token 'a'\''b' --lr 1`, `t.py '--db-password=(masked)' --token '(masked)' --lr 1`)
}

func TestMaskSecretsMasksWholeShellWords(t *testing.T) {
	for _, word := range []string{
		`k7'&'Vq9x`, `k7"&"Vq9x`, `k7' 'Vq9x`, `k7'& V'`, `'k7'"&"Vq9x`, `"k7"\&Vq9x`, `k7\'Vq9x`, `k7'"'V";"q`, `my'&'secret`,
	} {
		for _, template := range []string{
			`train --password=§ --name 'a b'`, `a 'b' && DB_PW=§ train "c"`, "train --hf_token §; ls\necho 'a'",
		} {
			expectMasked(t, strings.ReplaceAll(template, "§", word), strings.ReplaceAll(template, "§", MaskedValue))
		}
	}

	// The quote around a command line is not part of its last word.
	for template, word := range map[string]string{
		`sh -c "train --password=§" && echo "a"`: `k7'&'Vq9x`,
		`sh -c 'train --password=§' && echo 'a'`: `k7"&"Vq9x`,
		`{"run":"train --password=§","a":"b"}`:   `k7`,
		`run(["train","--password=§","--lr"])`:   `k7`,
		"sh -c '\ntrain --password=§'\necho 'a'": `k7`,
		`can't use 'TOKEN=§' or 'password: §'`:   `k7`,
		`can't use 'TOKEN=§' with password='§'`:  `k7`,
		`login(token='§',user='me')`:             `k7`,
	} {
		expectMasked(t, strings.ReplaceAll(template, "§", word), strings.ReplaceAll(template, "§", MaskedValue))
	}
}
