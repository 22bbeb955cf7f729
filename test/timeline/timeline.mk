# test/timeline/timeline.mk
#
# The timeline in Chromium, and on a real control plane.  timeline-night needs kube-apiserver,
# kube-controller-manager and kubectl on the PATH.

.PHONY: timeline-browser timeline-night timeline-screenshot
timeline-browser:
	PYTHONPATH=contrib/storectl:test/storectl /usr/bin/python3 -B test/timeline/browser.py

timeline-night:
	$(MAKE) tap PROVE_TESTS=test/timeline/night.pl PROVE_FLAGS=--verbose

timeline-screenshot: timeline-night
	/usr/bin/python3 -B test/timeline/chromium.py tmp_check/log/prod.html doc/timeline.png
