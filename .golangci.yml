version: "2"
run:
  build-tags: [planted]
linters:
  enable: [bodyclose, errorlint, gocritic, misspell, nolintlint, revive, unconvert, unparam, wastedassign]
  settings:
    revive:
      rules:
        - name: exported
        - name: context-as-argument
        - name: error-return
        - name: package-comments
formatters:
  enable: [gofmt]
