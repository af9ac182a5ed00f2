# .ci/lint runs the version that .ci/golangci.mod pins. The default linters are on as well:
# errcheck, govet, ineffassign, staticcheck and unused.
version: "2"
run:
  build-tags: [planted]
  allow-parallel-runners: true
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
  uniq-by-line: false
linters:
  enable: [bodyclose, errorlint, gocritic, misspell, nolintlint, revive, unconvert, unparam, wastedassign]
  settings:
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      # golangci-lint's default, without the QF checks: those are an editor's refactorings, such as De Morgan's law.
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022]
    revive:
      rules:
        - name: exported
        - name: context-as-argument
        - name: error-return
        - name: package-comments
  exclusions:
    presets: [std-error-handling] # Close, Flush, Print and Remove
    rules:
      # Every kind of expression, plan node or descriptor has these methods. Their interface documents them.
      - linters: [revive]
        path: node/sql/(plan/(expr|logical|physical)|catalog)/
        text: 'exported method \w+\.(Type|Mod|Eval|Children|WithChildren|Cols|Inputs|Kind) should have comment'
