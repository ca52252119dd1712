package cmdutil

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/printers"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/util/untrusted"
)

// Printer prints in the format that the --output flag selects, with kubectl's printers.
type Printer struct {
	out   io.Writer
	flags *genericclioptions.PrintFlags
	// delegate is the printer for the selected format. It is set before the command runs.
	delegate printers.ResourcePrinter
	// printedText is true once a view has been printed as text.
	printedText bool
}

// AddPrinter adds kubectl's output flags to a command. An invalid format is rejected before the command runs.
func (o *Options) AddPrinter(cmd *cobra.Command, defaultFormat string) *Printer {
	p := &Printer{out: o.Out, flags: genericclioptions.NewPrintFlags("").WithDefaultOutput(defaultFormat)}
	p.flags.AddFlags(cmd)
	cmd.PreRunE = func(*cobra.Command, []string) (err error) {
		p.delegate, err = p.flags.ToPrinter()
		return err
	}
	return p
}

// Format returns the selected format, or "" for text.
func (p *Printer) Format() string {
	if !p.flags.OutputFlagSpecified() && *p.flags.TemplatePrinterFlags.TemplateArgument != "" {
		return "go-template"
	}
	return *p.flags.OutputFormat
}

// printChange prints a TrainJob that a command has changed. As text, it prints the name and the operation.
func (p *Printer) printChange(job *trainer.TrainJob, operation string) error {
	job.SetGroupVersionKind(trainer.SchemeGroupVersion.WithKind(trainer.TrainJobKind))
	if p.Format() == "" {
		return (&printers.NamePrinter{Operation: operation}).PrintObj(job, p.out)
	}
	if !p.flags.JSONYamlPrintFlags.ShowManagedFields {
		job.ManagedFields = nil
	}
	return p.PrintView(job, nil, job.Name)
}

// PrintView prints data that describes the named TrainJobs. Without a format, it calls text, and
// separates consecutive views with an empty line.
func (p *Printer) PrintView(data any, text func(io.Writer) error, names ...string) error {
	switch p.Format() {
	case "":
		if p.printedText {
			fmt.Fprintln(p.out)
		}
		p.printedText = true
		return text(p.out)
	case "name":
		// Write once, so that a reader such as head cannot close the pipe between two names.
		var lines bytes.Buffer
		var errs []error
		for _, name := range names {
			job := &trainer.TrainJob{ObjectMeta: metav1.ObjectMeta{Name: name}}
			job.SetGroupVersionKind(trainer.SchemeGroupVersion.WithKind(trainer.TrainJobKind))
			errs = append(errs, p.delegate.PrintObj(job, &lines))
		}
		_, err := lines.WriteTo(p.out)
		return errors.Join(append(errs, err)...)
	}

	return p.PrintData(p.out, data)
}

// PrintObject prints a Kubernetes object in the selected format.
func (p *Printer) PrintObject(out io.Writer, object runtime.Object) error {
	return p.delegate.PrintObj(object, out)
}

// PrintData prints data in the selected format, which must be a structured one.
func (p *Printer) PrintData(out io.Writer, data any) error {
	raw, err := json.Marshal(data)
	if err != nil {
		return err
	}
	// json.Marshal does not escape C1 control characters. Escape them here so that the output
	// writer does not strip them.
	raw = untrusted.EscapeUnprintable(raw)
	return p.delegate.PrintObj(&runtime.Unknown{Raw: raw, ContentType: runtime.ContentTypeJSON}, out)
}
