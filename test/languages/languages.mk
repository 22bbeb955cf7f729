# test/languages/languages.mk
#
# What programs in other languages find: the drill of examples/operator, calls whose answers
# depend on the driver, and the programs of doc/languages.md.  Included by the top-level
# Makefile.  It needs Python 3.15, Go 1.27, Node.js 26, and Java 25 with Maven 3.10, which fetch
# the drivers, and apt-get for the resolver that the documents are tried with.
#
#   make languages [LANGUAGES='python go js java']

LIBRARIES ?= $(CURDIR)/build/languages
LANGUAGES ?= python go js java

$(LIBRARIES)/downloaded: test/languages/languages.mk examples/operator/go.sum
	$(MKDIR_P) '$(LIBRARIES)'
	python$(file <.python-version) -m venv --clear '$(LIBRARIES)/python'
	'$(LIBRARIES)/python/bin/pip' install -q psycopg psycopg2-binary
	go -C examples/operator mod download
	npm install --loglevel=error --prefix '$(LIBRARIES)' pg@8
	mvn -q dependency:copy -Dartifact=org.postgresql:postgresql:42.7.15 \
		-Dmaven.repo.local='$(LIBRARIES)/maven' \
		-DoutputDirectory='$(LIBRARIES)' -Dmdep.stripVersion=true
	cd '$(LIBRARIES)' && apt-get -q download libnss-wrapper && dpkg -x libnss-wrapper_*.deb .
	touch '$@'

.PHONY: language-drivers languages
language-drivers: $(LIBRARIES)/downloaded

languages: language-drivers
	cd examples/operator && go build -o '$(LIBRARIES)/sites' . && \
		go build -o '$(LIBRARIES)/calls' '$(CURDIR)/test/languages/calls.go'
	LIBRARIES='$(LIBRARIES)' LANGUAGES='$(LANGUAGES)' $(MAKE) tap PROVE_FLAGS=--verbose \
		PROVE_TESTS='test/tap/sql/151_operators.pl test/tap/sql/152_drivers.pl'
	LIBRARIES='$(LIBRARIES)' LANGUAGES='$(LANGUAGES)' $(MAKE) tap PROVE_FLAGS=--verbose \
		PROVE_TESTS='test/tap/project/103_docs.pl :: doc/languages.md'
