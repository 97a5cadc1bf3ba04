/// The values of a captured row that could not be decoded, which are NULL and are described in its last column.
///
/// A view that uses such a value fails only while the row has it, and the other views are not affected.
package enum CellErrors {
    /// The text of a key that cannot be decoded, which is empty for any other key, and the errors of the row.
    package static let fields = [Field("(invalid key)", .text), Field("(errors)", .text)]

    package static func describes(_ field: Field) -> Bool { Self.fields.contains { $0.name == field.name } }

    /// The bytes that end the name of a column, and its message.
    private static let separators: (name: UInt8, message: UInt8) = (0x1F, 0x1E)
    private static let messageBytesLimit = 400

    /// Returns the entry for one value; the entries of a row are concatenated.
    package static func entry(_ message: String, about name: String) -> [UInt8] {
        let text = String(decoding: message.utf8.prefix(Self.messageBytesLimit).map { max($0, 0x20) }, as: UTF8.self)
        return name.utf8 + [Self.separators.name] + text.utf8 + [Self.separators.message]
    }

    /// Returns for each row the message about the first of the named columns that has one, or NULL.
    package static func messages(in errors: Column, about names: [String]) -> Column {
        guard (0..<errors.count).contains(where: { !errors.isNull($0) }) else { return errors }
        let starts = names.map { Array($0.utf8) + [Self.separators.name] }
        let messages = (0..<errors.count).map { row -> Scalar in
            guard case .bytes(let text) = errors[row] else { return .null }
            let entries = text.split(separator: Self.separators.message)
            let found = starts.lazy.compactMap { start in
                entries.first { $0.starts(with: start) }?.dropFirst(start.count)
            }
            return found.first.map { .bytes(Array($0)) } ?? .null
        }
        return Column(.bytes, messages)
    }
}
