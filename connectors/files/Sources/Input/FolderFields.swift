internal import ConnectorKit

/// Fields encoded in directory names, such as `day=2024-03-05/country=de/`, as Hive, Spark and DuckDB write them.
enum FolderFields {
    /// The placeholder for a missing value.
    private static let nothing = "__HIVE_DEFAULT_PARTITION__"

    /// Returns the fields encoded in a file's path, outermost directory first.
    ///
    /// If several fields have the same name, the innermost is used.
    static func place(of path: String, shownAs name: String? = nil) -> SplitPlace {
        var fields: [(name: String, value: String?)] = []
        for folder in path.utf8.split(separator: UInt8(ascii: "/")).dropLast() {
            guard let sign = folder.firstIndex(of: UInt8(ascii: "=")), sign > folder.startIndex else { continue }
            let name = Self.unescaped(folder[..<sign])
            let value = folder[folder.index(after: sign)...]
            fields.removeAll { $0.name == name }
            // Compare before unescaping, because a real value that equals the placeholder is written escaped.
            fields.append((name, value.elementsEqual(Self.nothing.utf8) ? nil : Self.unescaped(value)))
        }
        var place = SplitPlace(
            file: name ?? path,
            fields: fields.compactMap { name, value in value.map { .init(name, $0) } }
        )
        place.emptyFields = fields.filter { $0.value == nil }.map(\.name)
        return place
    }

    /// Decodes escapes such as `%2F`, which represent characters that cannot appear in a directory name.
    static func unescaped(_ text: Substring.UTF8View) -> String {
        let bytes = Array(text)
        var result: [UInt8] = []
        var index = 0
        while index < bytes.count {
            if bytes[index] == UInt8(ascii: "%"), index + 2 < bytes.count,
                let high = Self.digit(bytes[index + 1]), let low = Self.digit(bytes[index + 2])
            {
                result.append(high << 4 | low)
                index += 3
            } else {
                result.append(bytes[index])
                index += 1
            }
        }
        return String(decoding: result, as: UTF8.self)
    }

    private static func digit(_ byte: UInt8) -> UInt8? {
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): byte - UInt8(ascii: "0")
        case UInt8(ascii: "a")...UInt8(ascii: "f"): byte - UInt8(ascii: "a") + 10
        case UInt8(ascii: "A")...UInt8(ascii: "F"): byte - UInt8(ascii: "A") + 10
        default: nil
        }
    }
}
