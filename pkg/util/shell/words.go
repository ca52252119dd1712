package shell

import (
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// Literal returns a word without its quotes. It omits the parts that depend on an expansion.
func Literal(word *syntax.Word) string {
	return unquote(word.Parts, func(syntax.WordPart) string { return "" })
}

// describe returns a word without its quotes, and with a short form of each expansion.
func describe(word *syntax.Word) string { return unquote(word.Parts, describeExpansion) }

func unquote(parts []syntax.WordPart, replaceExpansion func(syntax.WordPart) string) string {
	var text strings.Builder
	for _, part := range parts {
		switch part := part.(type) {
		case *syntax.Lit:
			text.WriteString(part.Value)
		case *syntax.SglQuoted:
			text.WriteString(part.Value)
		case *syntax.DblQuoted:
			text.WriteString(unquote(part.Parts, replaceExpansion))
		default:
			text.WriteString(replaceExpansion(part))
		}
	}

	return text.String()
}

// describeExpansion keeps $NAME, ${NAME} and the kubelet's $(NAME). It omits nested words, so that
// all words of a script together are not much longer than the script.
func describeExpansion(part syntax.WordPart) string {
	switch part := part.(type) {
	case *syntax.ParamExp:
		switch {
		case part.Param == nil:
		case part.Short:
			return "$" + part.Param.Value
		case part.Exp != nil:
			return "${" + part.Param.Value + part.Exp.Op.String() + "...}"
		default:
			return "${" + part.Param.Value + "}"
		}
	case *syntax.CmdSubst:
		if len(part.Stmts) != 1 {
			break
		}
		if call, ok := part.Stmts[0].Cmd.(*syntax.CallExpr); ok && len(call.Args) == 1 {
			return "$(" + Literal(call.Args[0]) + ")"
		}
	}

	return "$(...)"
}
