internal import SimulationSwitch
internal import WireFormat

/// A message between a worker and its manager, with the named and versioned sections that precede it.
///
/// A receiver skips an unknown section that is ignorable, and refuses a message with an unknown one that is required.
package struct MessageSections {
    struct Heading: Hashable {
        let name: String
        var version: UInt16 = 1
        var isRequired = false

        static let failure = Self(name: "failure")
        static let retry = Self(name: "retry")
        static let warning = Self(name: "warning")
        static let frontier = Self(name: "frontier")
        static let profile = Self(name: "profile")
        static let shape = Self(name: "shape")
        static let notices = Self(name: "notices", isRequired: true)
        static let known: Set<Self> = [.failure, .retry, .warning, .frontier, .profile, .shape, .notices]
    }

    /// The first byte of a message with sections, which is not the tag of any message.
    private static let tag: UInt8 = 255
    private static let isDisabled = ProcessWord()

    /// Whether every node of this process's cluster reads sections.
    package static var areEnabled: Bool { self.isDisabled.load() == 0 }
    package static func disable() { self.isDisabled.store(1) }

    private(set) var body: [UInt8]
    private var fields: [Heading: [String]] = [:]

    init(_ body: [UInt8], _ fields: [Heading: [String]]) { (self.body, self.fields) = (body, fields) }

    subscript(heading: Heading) -> [String]? { self.fields[heading] }

    var bytes: [UInt8] {
        var writer = MessageWriter()
        writer.write(Self.tag)
        writer.write(self.fields.sorted { $0.key.name < $1.key.name }) { section, writer in
            writer.write(section.key.name)
            writer.write(section.key.version)
            writer.write(section.key.isRequired)
            writer.write(section.value) { field, writer in writer.write(field) }
        }
        return writer.bytes + self.body
    }

    init(_ bytes: [UInt8]) throws(MessageError) {
        self.body = bytes
        guard bytes.first == Self.tag else { return }
        var reader = MessageReader(bytes)
        _ = try reader.read(UInt8.self)
        let sections = try reader.readArray { reader throws(MessageError) in
            let heading = try Heading(name: reader.readText(), version: reader.read(), isRequired: reader.readFlag())
            guard !heading.isRequired || Heading.known.contains(heading) else {
                throw .unsupported("version \(heading.version) of the section '\(heading.name)'")
            }
            return (heading, try reader.readArray { reader throws(MessageError) in try reader.readText() })
        }
        self.fields = Dictionary(sections) { $1 }
        self.body = Array(bytes.suffix(reader.count))
    }
}
