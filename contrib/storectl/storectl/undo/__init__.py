"""Plans and writes for "storectl undelete" and "storectl revert"."""
