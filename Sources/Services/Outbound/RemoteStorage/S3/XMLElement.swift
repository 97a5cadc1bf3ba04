/// An element of the XML documents that S3 and STS send, without its attributes and its namespace prefix.
///
/// A document type is refused, so there are no entities to expand.
package struct XMLElement: Sendable {
    /// The maximum depth and number of elements, beyond which a document is refused.
    private static let depthLimit = 16
    private static let elementLimit = 500_000
    private static let entities: [String: Unicode.Scalar] = [
        "lt": "<", "gt": ">", "amp": "&", "quot": "\"", "apos": "'",
    ]
    private static let entityBytesLimit = 12

    let name: String
    private(set) var text = ""
    private(set) var children: [XMLElement] = []

    private init(tag: ArraySlice<UInt8>) {
        let name = tag.prefix { $0 > UInt8(ascii: " ") && $0 != UInt8(ascii: "/") }
        self.name = String(
            decoding: name.lastIndex(of: UInt8(ascii: ":")).map { name[($0 + 1)...] } ?? name,
            as: UTF8.self
        )
    }

    /// Parses a document, or returns nil if it is malformed or incomplete.
    package init?(parsing bytes: [UInt8]) {
        var (rest, open, count) = (bytes[...], [XMLElement](), 0)
        while let start = rest.firstIndex(of: UInt8(ascii: "<")) {
            if !open.isEmpty, start > rest.startIndex {
                guard let text = Self.unescaped(rest[..<start]) else { return nil }
                open[open.count - 1].text += text
            }
            rest = rest[(start + 1)...]
            if rest.first == UInt8(ascii: "!") {
                let isText = rest.starts(with: "![CDATA[".utf8) && !open.isEmpty
                guard isText || rest.starts(with: "!--".utf8),
                    let end = rest.firstRange(of: (isText ? "]]>" : "-->").utf8)
                else { return nil }
                if isText {
                    open[open.count - 1].text += String(decoding: rest[..<end.lowerBound].dropFirst(8), as: UTF8.self)
                }
                rest = rest[end.upperBound...]
                continue
            }
            guard let end = rest.firstIndex(of: UInt8(ascii: ">")) else { return nil }
            let tag = rest[..<end]
            rest = rest[(end + 1)...]
            if tag.first == UInt8(ascii: "?") { continue }
            if tag.first == UInt8(ascii: "/") {
                guard open.last?.name == XMLElement(tag: tag.dropFirst()).name else { return nil }
            } else {
                count += 1
                guard open.count < Self.depthLimit, count <= Self.elementLimit else { return nil }
                open.append(XMLElement(tag: tag))
                guard tag.last == UInt8(ascii: "/") else { continue }
            }
            let element = open.removeLast()
            guard !open.isEmpty else {
                self = element
                return
            }
            open[open.count - 1].children.append(element)
        }
        return nil
    }

    private static func unescaped(_ bytes: ArraySlice<UInt8>) -> String? {
        var (rest, text) = (bytes, "")
        while let start = rest.firstIndex(of: UInt8(ascii: "&")) {
            guard let end = rest[start...].prefix(self.entityBytesLimit).firstIndex(of: UInt8(ascii: ";")) else {
                return nil
            }
            let name = String(decoding: rest[(start + 1)..<end], as: UTF8.self)
            let number = name.hasPrefix("#x") ? UInt32(name.dropFirst(2), radix: 16) : UInt32(name.dropFirst())
            guard let scalar = name.hasPrefix("#") ? number.flatMap({ Unicode.Scalar($0) }) : self.entities[name] else {
                return nil
            }
            text += String(decoding: rest[..<start], as: UTF8.self)
            text.unicodeScalars.append(scalar)
            rest = rest[(end + 1)...]
        }
        return text + String(decoding: rest, as: UTF8.self)
    }

    static func escaped(_ text: String) -> String {
        text.unicodeScalars.map { "<>&".unicodeScalars.contains($0) ? "&#\($0.value);" : String($0) }.joined()
    }

    /// The text of the first child with the given name, or nil if it is missing or empty.
    subscript(name: String) -> String? { self.children.first { $0.name == name && !$0.text.isEmpty }?.text }

    /// Returns the first element with the given name, which may be this one.
    func descendant(_ name: String) -> XMLElement? {
        if self.name == name { return self }
        for child in self.children { if let found = child.descendant(name) { return found } }
        return nil
    }
}
