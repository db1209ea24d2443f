#!/bin/sh
# Ends the ssh with the process id $1 when standard input is closed, which also happens if antiphon is
# killed. A line on standard input reports that ssh has logged in.
PATH=$PATH:/usr/bin:/bin

with_descendants() {
  echo "$1"
  for child in $(pgrep -P "$1"); do with_descendants "$child"; done
}

if read -r _; then
  # A child that connects to a jump host may now serve a shared connection. If not, it ends by itself.
  while read -r _; do :; done
  processes=$1
else
  # Such a child may be asking for a password, and would continue to read the terminal.
  processes=$(with_descendants "$1")
fi
for process in $processes; do
  # Unlike SIGKILL, this lets ssh restore the terminal. A prompt in the background has stopped it.
  kill -TERM "$process"
  kill -CONT "$process"
done
