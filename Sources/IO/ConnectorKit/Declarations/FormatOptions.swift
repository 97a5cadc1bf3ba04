/// The source and sink options that specify the record format.
///
/// They are implemented by the engine, not by the connector.
extension OptionDeclaration {
    /// The names of the record formats.
    public static let formats = ["text", "json", "csv", "bytes"]

    /// Returns the options for reading records: `:format` and the options of `'csv`.
    ///
    /// Set `ofMessages` if each record arrives as a separate message, in which case there are no leading lines to skip.
    public static func readFormat(_ names: [String] = Self.formats, ofMessages: Bool = false) -> [OptionDeclaration] {
        let csv =
            names.contains("csv")
            ? Self.csvRead.filter { !ofMessages || !["skip", "escape-formulas"].contains($0.name) } : []
        return [OptionDeclaration("format", .format(names))] + csv
    }

    /// The options for writing records.
    public static let writtenFormat = [OptionDeclaration("format", .format(Self.formats))] + Self.csvWritten

    /// The options for writing a stream's records.
    ///
    /// Files written by a stream have no header line.
    public static let writtenStreamFormat = [OptionDeclaration("format", .format(Self.formats))] + Self.csvStreamed

    static let csvStreamed = [
        OptionDeclaration("escape-formulas", .boolean),
        OptionDeclaration("header", .refused("streams do not write a header line; remove the option")),
        OptionDeclaration("separator", .separator),
    ]

    static let csvRead = [
        OptionDeclaration("comment", .separator),
        OptionDeclaration("decimal", .word([",", "."])),
        OptionDeclaration("escape", .either([.separator, .word(["\""])])),
        OptionDeclaration("escape-formulas", .boolean),
        OptionDeclaration("header", .boolean), OptionDeclaration("quote", .boolean),
        OptionDeclaration("separator", .separator),
        OptionDeclaration("short-rows", .boolean),
        OptionDeclaration("skip", .integer(0...1_000, noun: "a number of lines, at most 1000")),
        OptionDeclaration("skip-totals", .boolean),
        OptionDeclaration(
            "types",
            .either([.word(["infer"]), .map(example: "{:price 'float}", check: Self.typeProblem)])
        ),
    ]

    static let csvWritten = [
        OptionDeclaration("escape-formulas", .boolean),
        OptionDeclaration("header", .either([.boolean, .texts("a column name")])),
        OptionDeclaration("separator", .separator),
    ]

    private static let types = ["string", "integer", "float", "boolean"]

    private static func typeProblem(of name: String, _ value: SettingValue) -> String? {
        if case .string(let type) = value, self.types.contains(type) { return nil }
        return "the type of \(name) must be one of \(self.types.map { "'\($0)" }.joined(separator: ", ")), "
            + "not \(value.found)"
    }
}
