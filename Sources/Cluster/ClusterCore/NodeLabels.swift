/// The labels that describe a node, such as its location or hardware: `gpu=yes,zone=a`.
package struct NodeLabels: Hashable, Sendable, CustomStringConvertible {
    /// An error that describes an invalid label to the user.
    package struct Problem: Error, Hashable, CustomStringConvertible {
        package let description: String
    }

    package static let countLimit = 16

    /// The maximum length of a name or a value, in bytes.
    package static let bytesLimit = 63

    static let textBytesLimit = Self.countLimit * (2 * Self.bytesLimit + 2)

    private let values: [String: String]

    package init() { self.values = [:] }

    private init(values: [String: String]) { self.values = values }

    /// Parses labels of the form `NAME=VALUE`.
    package init(_ texts: [String]) throws(Problem) {
        try self.init(all: texts)
        guard self.values[Self.versionsName] == nil else {
            throw Problem(
                description: "cannot use the label '\(Self.versionsName)': it is reserved for the format versions that "
                    + "a node supports"
            )
        }
    }

    private init(all texts: [String]) throws(Problem) {
        var values: [String: String] = [:]
        for text in texts {
            let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2, parts.allSatisfy({ Self.isPart($0) }) else {
                throw Problem(
                    description:
                        "invalid label '\(text)': expected NAME=VALUE, where each part has at most \(Self.bytesLimit) "
                        + "characters and contains only letters, digits and '-_./'"
                )
            }
            guard values.updateValue(String(parts[1]), forKey: String(parts[0])) == nil else {
                throw Problem(description: "the label '\(parts[0])' is given more than once")
            }
        }
        guard values.count <= Self.countLimit else {
            throw Problem(description: "cannot use \(values.count) labels: the limit is \(Self.countLimit)")
        }
        self.values = values
    }

    /// Parses the format of ``description``.
    package init?(text: String) {
        do { try self.init(all: text.split(separator: ",").map { String($0) }) } catch { return nil }
    }

    private static func isPart(_ text: Substring) -> Bool {
        (1...Self.bytesLimit).contains(text.utf8.count)
            && text.utf8.allSatisfy { Self.isLetter($0) || "0123456789-_./".utf8.contains($0) }
    }

    private static func isLetter(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | 0x20)
    }

    package var isEmpty: Bool { self.values.isEmpty }

    /// The group of nodes that may fail together with this one.
    package var zone: String? { self.values["zone"] }

    /// The labels as `NAME=VALUE` strings, sorted by name.
    package var texts: [String] { self.values.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" } }

    package var description: String { self.texts.joined(separator: ",") }

    /// Returns whether these labels include all of `others`.
    package func contains(_ others: NodeLabels) -> Bool { others.values.allSatisfy { self.values[$0.key] == $0.value } }

    // MARK: Versions

    /// The name of the label that holds a node's versions.
    ///
    /// Releases that predate versioning treat it as an ordinary label, and drop it when they run on the node again.
    private static let versionsName = "weir.reads"

    /// The versions that a node with these labels can read.
    package var versions: ServiceVersions {
        self.values[Self.versionsName].flatMap { ServiceVersions(text: $0) } ?? .unreported
    }

    /// Whether the node has reported the versions that it can read.
    var haveVersions: Bool { self.versions != .unreported }

    /// The user-defined labels, without the internal versions label.
    package var given: NodeLabels { NodeLabels(values: self.values.filter { $0.key != Self.versionsName }) }

    /// Returns these labels with the versions label added, or nil if that would exceed the label limit.
    package func saying(_ versions: ServiceVersions) -> NodeLabels? {
        let text = versions.text
        guard !text.isEmpty else { return self.given }
        precondition(text.utf8.count <= Self.bytesLimit, "the names of the services are too long for a label")
        var values = self.values
        values[Self.versionsName] = text
        return values.count <= Self.countLimit ? NodeLabels(values: values) : nil
    }
}
