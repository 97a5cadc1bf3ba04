/// A named table in a manifest, each row of which is a line `section NAME VERSION required|ignorable FIELD…`.
///
/// A release refuses a manifest with a required section whose name and version it does not know. It preserves an unknown
/// ignorable section in copies of the checkpoint, and omits it from later checkpoints.
struct ManifestSection: Hashable, Sendable {
    enum Need: String { case required, ignorable }
    enum Column { case text, number }

    let name: String
    let version: Int
    let need: Need

    static let ledger = Self(name: "ledger", version: 1, need: .required)
    static let layouts = Self(name: "layouts", version: 1, need: .required)
    static let view = Self(name: "view", version: 1, need: .required)
    static let discarded = Self(name: "discarded", version: 1, need: .required)
    static let keptOutput = Self(name: "kept-output", version: 1, need: .required)
    static let gaps = Self(name: "gaps", version: 1, need: .required)
    static let links = Self(name: "links", version: 1, need: .required)
    static let aggregates = Self(name: "aggregates", version: 1, need: .ignorable)
    static let forgotten = Self(name: "forgotten", version: 1, need: .ignorable)
    static let warnings = Self(name: "warnings", version: 1, need: .ignorable)
    static let recordCheck = Self(name: "record-check", version: 1, need: .ignorable)
    static let outputEnds = Self(name: "output-ends", version: 1, need: .ignorable)
    static let sources = Self(name: "sources", version: 1, need: .ignorable)
    static let sinks = Self(name: "sinks", version: 1, need: .ignorable)

    /// The sections that this release knows, with the columns that each of their rows has.
    private static let columns: [ManifestSection: [Column]] = [
        .ledger: [.text],
        .layouts: [.text, .number, .text],
        .view: [.text, .number],
        .discarded: [],
        .keptOutput: [.text, .number, .number, .number, .number, .number],
        .gaps: [.text],
        .links: [.text, .number, .number, .number, .text, .number, .number, .number, .text],
        .aggregates: [.text, .number, .text],
        .forgotten: [],
        .warnings: [.text],
        .recordCheck: [.number, .number],
        .outputEnds: [.text, .number],
        .sources: [.text, .text],
        .sinks: [.text, .text],
    ]

    var isReadable: Bool { self.need == .ignorable || Self.columns[self] != nil }

    var heading: String { "section \(self.name) \(self.version) \(self.need.rawValue)" }

    func accepts(_ row: [String]) -> Bool {
        guard let columns = Self.columns[self] else { return true }
        return row.count == columns.count && zip(columns, row).allSatisfy { $0 == .text || Int64($1) != nil }
    }
}

extension CheckpointManifest {
    /// The rows of a section, which is absent if it has none.
    subscript(section: ManifestSection) -> [[String]] {
        get { self.sections[section] ?? [] }
        set {
            precondition(newValue.allSatisfy(section.accepts), "each row has the columns of its section")
            self.sections[section] = newValue.isEmpty ? nil : newValue
        }
    }

    var sectionLines: [String] {
        self.sections.keys.filter { self.usesSections || !$0.hasOldEncoding }.sorted { $0.heading < $1.heading }
            .flatMap { section in
                self[section].map { ([section.heading] + $0.map(Self.escaped)).joined(separator: " ") }
            }
    }

    mutating func takeSection(_ fields: [String]) -> Bool {
        guard let version = Int(fields[2]), let need = ManifestSection.Need(rawValue: fields[3]) else { return false }
        let section = ManifestSection(name: fields[1], version: version, need: need)
        let row = fields.dropFirst(4).compactMap(Self.unescaped)
        guard row.count == fields.count - 4, section.accepts(row) else { return false }
        guard section != .links else { return self.takeLink(row) }
        self.sections[section, default: []].append(row)
        if section.hasOldEncoding { self.usesSections = true }
        return true
    }
}
