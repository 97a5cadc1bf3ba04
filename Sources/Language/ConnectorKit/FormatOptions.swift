/// The options of sources and sinks that say how records are written, which is the engine's.
extension OptionDeclaration {
    /// The formats of records.
    public static let formats = ["text", "json", "csv", "bytes"]

    /// How records are read: `:format`, and what `'csv` takes with it.
    ///
    /// `ofMessages`: Whether each record comes by itself, so that there is nothing before it.
    public static func readFormat(_ names: [String] = Self.formats, ofMessages: Bool = false) -> [OptionDeclaration] {
        let csv = names.contains("csv") ? Self.csvRead.filter { !ofMessages || $0.name != "skip" } : []
        return [OptionDeclaration("format", .format(names))] + csv
    }

    /// How records are written.
    public static let writtenFormat = [OptionDeclaration("format", .format(Self.formats))] + Self.csvWritten

    /// How streams write records, whose files have no first line of names.
    public static let writtenStreamFormat = [OptionDeclaration("format", .format(Self.formats))] + Self.csvStreamed

    static let csvStreamed = [
        OptionDeclaration("escape-formulas", .boolean),
        OptionDeclaration("header", .refused("streams write no first line of names; leave it out")),
        OptionDeclaration("separator", .separator),
    ]

    static let csvRead = [
        OptionDeclaration("comment", .separator),
        OptionDeclaration("decimal", .word([",", "."])),
        OptionDeclaration("escape", .either([.separator, .word(["\""])])),
        OptionDeclaration("header", .boolean), OptionDeclaration("quote", .boolean),
        OptionDeclaration("separator", .separator),
        OptionDeclaration("short-rows", .boolean),
        OptionDeclaration("skip", .integer(0...1_000, noun: "a number of lines, at most 1000")),
        OptionDeclaration(
            "types",
            .either([.word(["infer"]), .map(example: "{:price 'float}", check: Self.typeProblem)])
        ),
    ]

    static let csvWritten = [
        OptionDeclaration("escape-formulas", .boolean),
        OptionDeclaration("header", .either([.boolean, .texts("the name of a column")])),
        OptionDeclaration("separator", .separator),
    ]

    private static let types = ["string", "integer", "float", "boolean"]

    private static func typeProblem(of name: String, _ value: SettingValue) -> String? {
        if case .string(let type) = value, self.types.contains(type) { return nil }
        return "the type of \(name) must be one of \(self.types.map { "'\($0)" }.joined(separator: ", ")), "
            + "not \(value.found)"
    }
}
