// Package textutil shortens and joins the text of messages. No function splits a UTF-8 character.
package textutil
