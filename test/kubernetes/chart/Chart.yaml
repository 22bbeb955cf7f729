apiVersion: v2
name: shop
description: What makes an undo difficult. "edition" 1 is good, 2 is bad, and 3 is the next one.
version: 1.0.0
