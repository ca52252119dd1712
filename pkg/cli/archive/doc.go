// Package archive selects the files of a project directory and packs them into a compressed tar archive.
package archive
