# test/languages/languages.mk
#
# What programs in other languages find: the drill of examples/operator, calls whose answers
# depend on the driver, and the programs of doc/languages.md.  Included by the top-level
# Makefile.  It needs pip, Go, Node.js with npm, and Java with Maven, which fetch the drivers,
# and apt-get for the resolver that the documents are tried with.
#
#   make languages [LANGUAGES='python go js java']

LIBRARIES ?= $(CURDIR)/build/languages
LANGUAGES ?= python go js java

$(LIBRARIES)/downloaded: test/languages/languages.mk examples/operator/go.sum
	$(MKDIR_P) '$(LIBRARIES)'
	/usr/bin/python3 -m pip install -q --upgrade --target '$(LIBRARIES)/python' psycopg
	go -C examples/operator mod download
	npm install --loglevel=error --prefix '$(LIBRARIES)' pg@8
	mvn -q dependency:copy -Dartifact=org.postgresql:postgresql:42.7.4 \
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
		PROVE_TESTS='test/tap/151_operators.pl test/tap/152_drivers.pl'
	LIBRARIES='$(LIBRARIES)' LANGUAGES='$(LANGUAGES)' $(MAKE) tap PROVE_FLAGS=--verbose \
		PROVE_TESTS='test/tap/103_docs.pl :: doc/languages.md'
