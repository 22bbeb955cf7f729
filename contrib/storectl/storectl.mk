# Installs storectl and the files for Kubernetes, monitoring and systemd.
# TOOLS_DIR gets the layout of contrib/, and each of TOOLS_BINDIRS a link to storectl.
# Debian keeps the server's bindir off the PATH, so /usr/local/bin gets a link there too.

TOOLS_DIR ?= $(datadir)/store
TOOLS_BINDIRS ?= $(bindir) $(if $(filter /usr/lib/postgresql/%,$(bindir)),/usr/local/bin)
TOOLS_PACKAGES = $(shell find $(srcdir)/contrib/storectl/storectl -name __init__.py)
TOOLS_DATA_DIRS = monitoring systemd $(TOOLS_PACKAGES:$(srcdir)/contrib/%/__init__.py=%)

# "make install with_tools=no" installs the extension alone.
ifneq ($(with_tools),no)
install: install-tools
uninstall: uninstall-tools
endif

.PHONY: install-tools uninstall-tools
install-tools:
	for dir in $(TOOLS_DATA_DIRS); do \
		install -D -m 644 -t '$(DESTDIR)$(TOOLS_DIR)'/$$dir $(srcdir)/contrib/$$dir/*.* || \
		exit; done
	install -D -m 644 -t '$(DESTDIR)$(TOOLS_DIR)/kubernetes' $(srcdir)/contrib/kubernetes/*.yaml
	install -D -t '$(DESTDIR)$(TOOLS_DIR)/storectl/bin' $(srcdir)/contrib/storectl/bin/storectl
	for dir in $(TOOLS_BINDIRS); do $(MKDIR_P) '$(DESTDIR)'$$dir && \
		ln -sfr '$(DESTDIR)$(TOOLS_DIR)/storectl/bin/storectl' '$(DESTDIR)'$$dir/ || exit; done

uninstall-tools:
	rm -rf $(foreach dir,storectl kubernetes monitoring systemd,'$(DESTDIR)$(TOOLS_DIR)/$(dir)')
	-rmdir '$(DESTDIR)$(TOOLS_DIR)'
	rm -f $(foreach dir,$(TOOLS_BINDIRS),'$(DESTDIR)$(dir)/storectl')
