import CoreTypes

extension Lowering {
    /// Lowers a connector call such as `(distributed-files "…" :format 'csv)`, which has positional arguments followed
    /// by options.
    mutating func lowerConnector(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        let name = items[0].symbol ?? ""
        if name == ConnectorName.union.rawValue { return self.lowerUnion(items, range: range) }
        if name == ConnectorName.table.rawValue { return self.lowerTable(items, range: range) }
        let (arguments, written) = self.callParts(items)
        let options = written.map { pair in
            JobForm.Option(name: pair.name, value: self.lowerOption(pair.name, pair.value))
        }
        if name == ConnectorName.stdout.rawValue, let first = arguments.first {
            return self.fail("argument-count", "stdout takes options only", help: "write (stdout)", at: first.range)
        }
        self.connectorCalls.add(
            ConnectorCalls.Call(
                name: name,
                arguments: arguments,
                options: options,
                keywords: written.map(\.range),
                range: range
            )
        )
        if let place = ConnectorName(rawValue: name)?.place, arguments.isEmpty {
            return self.fail(
                "argument-count",
                "\(name) needs \(place.noun)",
                help: "write (\(name) \(place.example))",
                at: range
            )
        }
        var hidden: [JobForm.Option] = []
        if case let traits = self.traits(ofConnector: name), traits != CallTraits(of: name) {
            let value = Expression(.constant(.integer(traits.rawValue)), range: range)
            hidden = [JobForm.Option(name: CallTraits.option, value: value)]
        }
        return Expression(.connector(name: name, arguments: arguments, options: options + hidden), range: range)
    }

    func traits(ofConnector name: String) -> CallTraits {
        let fixed = CallTraits(of: name)
        return fixed.isEmpty ? self.connectors?.traits(of: name) ?? [] : fixed
    }

    /// Returns the lowered positional arguments of a call and its unlowered options.
    mutating func callParts(_ items: [SyntaxNode]) -> (arguments: [Expression], options: [WrittenOption]) {
        var index = 1
        var arguments: [Expression] = []
        while index < items.count, items[index].keywordName == nil {
            arguments.append(self.lower(items[index]))
            index += 1
        }
        return (arguments, self.optionPairs(items[index...], of: items[0].symbol ?? ""))
    }

    struct WrittenOption {
        let name: String
        let value: SyntaxNode
        /// The source range of the keyword.
        let range: SourceRange
    }

    /// Returns the `:name value` pairs of a form.
    ///
    /// Duplicates and malformed pairs are reported and omitted.
    mutating func optionPairs(_ items: ArraySlice<SyntaxNode>, of form: String) -> [WrittenOption] {
        var pairs: [WrittenOption] = []
        var firstPlaces: [String: SourceRange] = [:]
        var index = items.startIndex
        while index < items.endIndex {
            let item = items[index]
            guard let name = item.keywordName else {
                self.diagnostics.error(
                    "malformed-form",
                    "expected an option like :name value in \(form), found \(item.description)",
                    help: "each option is a keyword followed by one value",
                    at: item.range
                )
                index += 1
                continue
            }
            guard index + 1 < items.endIndex else {
                self.diagnostics.error("missing-value", "the option :\(name) has no value", at: item.range)
                break
            }
            if let first = firstPlaces[name] {
                self.diagnostics.error(
                    "duplicate-option",
                    "the option :\(name) is given twice",
                    help: "it is already given at \(self.place(first)); remove one of them",
                    at: item.range
                )
            } else {
                firstPlaces[name] = item.range
                pairs.append(WrittenOption(name: name, value: items[index + 1], range: item.range))
            }
            index += 2
        }
        return pairs
    }

    /// Reports an unknown option.
    ///
    /// If `help` is nil, the hint lists the valid options.
    mutating func reportUnknownOption(
        _ option: WrittenOption,
        of form: String,
        among names: [String] = [],
        help: String? = nil
    ) {
        let nearest = NearestName.find(option.name, among: names).map { "did you mean :\($0)? " } ?? ""
        let advice = help ?? "its options are \(names.map { ":" + $0 }.joined(separator: " "))"
        let message = "\(form) has no option :\(option.name)"
        self.diagnostics.error("unknown-option", message, help: nearest + advice, at: option.range)
    }

    // MARK: Options with a fixed set of values

    mutating func lowerOption(_ name: String, _ value: SyntaxNode) -> Expression {
        switch name {
        case "format": self.lowerFormat(value)
        case "on-error": self.lowerErrorPolicy(value)
        default: self.lower(value)
        }
    }

    private static let formats = ["text", "json", "csv", "bytes", "parquet"]

    private mutating func lowerFormat(_ value: SyntaxNode) -> Expression {
        if value.headSymbol == "csv", !self.scope.contains("csv"), self.globals["csv"] == nil {
            return self.lowerOptionCall(value)
        }
        let added = self.connectors?.formats.subtracting(Self.formats).sorted() ?? []
        return self.lowerWord(value, of: "format", among: Self.formats + added, also: "(csv :header true)")
    }

    private mutating func lowerErrorPolicy(_ value: SyntaxNode) -> Expression {
        if value.headSymbol == "dead-letter" {
            let call = self.lowerOptionCall(value)
            guard case .connector(_, let arguments, let options) = call.kind else { return call }
            if let option = options.first {
                let message = "dead-letter has no option :\(option.name)"
                let help = "set the option on the sink: (dead-letter (distributed-path \"…\" :overwrite true))"
                return self.fail("unknown-option", message, help: help, at: value.range)
            }
            guard arguments.count == 1 else {
                return self.fail(
                    "argument-count",
                    "dead-letter takes one sink, got \(arguments.count)",
                    help: "write (dead-letter (distributed-path \"…\"))",
                    at: value.range
                )
            }
            self.checkConnector(arguments[0], isAllowed: \.isSink, role: "the sink of dead-letter")
            return call
        }
        return self.lowerWord(value, of: "on-error", among: ["fail", "skip"], also: "(dead-letter SINK)")
    }

    private mutating func lowerOptionCall(_ value: SyntaxNode) -> Expression {
        guard case .list(let items) = value.kind else { return self.lower(value) }
        return self.lowerConnector(items, range: value.range)
    }

    /// Lowers an option value to a symbol, and checks that it is one of `words`.
    ///
    /// The value may be a quoted symbol, a keyword or a string.
    private mutating func lowerWord(
        _ value: SyntaxNode,
        of option: String,
        among words: [String],
        also: String
    ) -> Expression {
        let lowered = self.lower(value)
        guard let constant = lowered.constant, !self.diagnostics.hasError(in: value.range) else { return lowered }
        let list = words.map { "'" + $0 }.joined(separator: ", ") + " and " + also
        guard let word = constant.optionText else {
            return self.fail(
                "option-type",
                ":\(option) must be a symbol, keyword or string, found \(value.description)",
                help: "valid values are \(list)",
                at: value.range
            )
        }
        guard words.contains(word) else {
            let nearest = NearestName.find(word, among: words).map { "did you mean '\($0)? " } ?? ""
            return self.fail(
                "option-value",
                ":\(option) cannot be \(word)",
                help: "\(nearest)valid values are \(list)",
                at: value.range
            )
        }
        return Expression(.constant(.symbol(word)), range: value.range)
    }

    /// Reports a value that is statically known not to be a valid source or sink for `role`.
    mutating func checkConnector(
        _ value: Expression,
        isAllowed: (ConnectorName) -> Bool,
        role: String,
        as use: ConnectorRole? = nil
    ) {
        if let use { self.connectorCalls.noteRole(use, of: value) }
        guard !self.diagnostics.hasError(in: value.range) else { return }
        if let use, self.checkStoreConnector(value, role: role, as: use) { return }
        let right = ConnectorName.allCases.filter { isAllowed($0) && !(use == .batchSource && $0.isTopic) }
            .map(\.usage)
        let found: String
        switch value.kind {
        case .connector(let name, _, _):
            // Connectors that are not built in are checked against their declarations instead.
            if self.addedConnectors.contains(name) { return }
            if let connector = ConnectorName(rawValue: name), isAllowed(connector) { return }
            found = name
        case .constant(let constant): found = constant.typeName
        case .lambda: found = TypeName.function
        case .list: found = TypeName.list
        case .map: found = TypeName.map
        default: return
        }
        let isUnion = use == .batchSource && found == ConnectorName.union.rawValue
        self.diagnostics.error(
            "option-type",
            "\(role) cannot be \(found)",
            help: isUnion
                ? "union is for streams; a batch job reads several inputs with (distributed-files \"a/*\" \"b/*\"), "
                    + "and (source-file) returns the file of a record"
                : "use one of \(right.joined(separator: ", "))",
            at: value.range
        )
    }
}

extension SyntaxNode {
    var keywordName: String? {
        if case .keyword(let name) = self.kind { name } else { nil }
    }
}
