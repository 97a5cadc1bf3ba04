/// The compiler front end, which turns program text into a checked program.
package enum Frontend {
    /// Parses, checks and lowers one program.
    ///
    /// Forms are checked even if atoms are malformed, but not if brackets are unbalanced, because their nesting is then
    /// unknown.
    ///
    /// - Parameters:
    ///   - source: The program text.
    ///   - patternProblem: A validator that returns the problem with a regular expression, or nil if it is valid.
    ///     Without it, regular expressions are not checked, because another layer compiles them.
    ///   - connectors: A validator for source and sink calls. Without it, only their structure is checked.
    /// - Returns: The program, if it can be run, and all diagnostics.
    package static func check(
        _ source: SourceFile,
        patternProblem: ((String) -> String?)? = nil,
        connectors: (any ConnectorChecking)? = nil
    ) -> CheckedProgram {
        let read = Reader.read(source)
        guard read.isBalanced else { return CheckedProgram(program: nil, diagnostics: read.diagnostics) }
        var lowering = Lowering(source: source, forms: read.forms, patternProblem: patternProblem)
        lowering.addedConnectors = connectors?.names ?? []
        lowering.connectors = connectors
        let forms = lowering.lowerProgram(read.forms)
        if let connectors { lowering.checkConnectorCalls(connectors) }
        var functions = FunctionUseCheck(source: source, forms: forms, recordEmissions: lowering.recordEmissions)
        var all = DiagnosticList()
        for diagnostic in read.diagnostics { all.add(diagnostic) }
        for diagnostic in lowering.diagnostics.sorted() { all.add(diagnostic) }
        for diagnostic in functions.check() { all.add(diagnostic) }
        let program = all.hasErrors ? nil : Program(source: source, forms: forms)
        for diagnostic in lowering.mistakes.sorted() { all.add(diagnostic) }
        return CheckedProgram(program: program, diagnostics: all.sorted())
    }
}

/// The result of checking a program.
package struct CheckedProgram: Sendable {
    /// The program, or nil if an error leaves it without a meaning.
    package let program: Program?

    /// The diagnostics, sorted by position.
    package let diagnostics: [Diagnostic]

    package init(program: Program?, diagnostics: [Diagnostic]) {
        self.program = program
        self.diagnostics = diagnostics
    }

    package var hasErrors: Bool { self.diagnostics.contains { $0.severity == .error } }
}
