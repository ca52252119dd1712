// Package launch builds the command of a training container, and holds the launcher that it starts.
//
// The launcher is the Python package in the directory python. It travels with the user's code, and
// has one module for each duty, such as unpack, packages, starts, process and log. Its tests are in the
// directory tests, and are part of the suite pytorch.
package launch
