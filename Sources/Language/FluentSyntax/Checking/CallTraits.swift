/// The properties of a source or sink on which the plan of a FluentAI job depends.
///
/// The checker derives them from a connector's declarations and stores them in a hidden option of each call, so that
/// they reach every process. Those of the constructors that are part of the language are fixed.
package struct CallTraits: OptionSet, Sendable {
    package let rawValue: Int64

    package init(rawValue: Int64) { self.rawValue = rawValue }

    /// The source never ends.
    package static let unbounded = CallTraits(rawValue: 1)
    /// The records are messages with keys and headers, and a message without a value deletes its key.
    package static let messages = CallTraits(rawValue: 2)
    /// The records are JSON unless the call has another format.
    package static let jsonRecords = CallTraits(rawValue: 4)
    /// The source can be loaded as a lookup table before a stream starts.
    package static let lookup = CallTraits(rawValue: 8)
    /// The arguments are the paths of files.
    package static let files = CallTraits(rawValue: 16)
    /// The records are read from standard input or written to standard output.
    package static let console = CallTraits(rawValue: 32)
    /// The path of the URL and the headers are secrets.
    package static let secretURL = CallTraits(rawValue: 64)
    /// The sink keeps one entry for each key, and a record without a value deletes its key.
    package static let upserts = CallTraits(rawValue: 128)

    /// The name of the hidden option, which a program cannot write as a keyword.
    package static let option = "(traits)"

    /// Returns the traits of a constructor, given the value of the hidden option.
    package init(of name: String, declared: Constant? = nil) {
        if case .integer(let bits)? = declared {
            self.init(rawValue: bits)
        } else if let store = StoreConnector(rawValue: name) {
            self = store == .map ? .upserts : store.isSource ? .unbounded : []
        } else {
            self = ConnectorName(rawValue: name)?.traits ?? []
        }
    }
}

extension ConnectorCall {
    package var traits: CallTraits {
        let traits = CallTraits(of: self.name, declared: self.options.last { $0.name == CallTraits.option }?.value)
        if self.options.contains(where: { $0.name == "until" && $0.value != .nil }) {
            return traits.subtracting(.unbounded)
        }
        let follows = self.options.contains { $0.name == "follow" && $0.value == .boolean(true) }
        return follows ? traits.union(.unbounded).subtracting(.lookup) : traits
    }
}
