internal import ConnectorKit

/// The character encoding of a file.
enum TextEncoding: Hashable, Sendable {
    case utf8
    case utf16(isBigEndian: Bool)
    case utf32(isBigEndian: Bool)
    /// An encoding that the C library supports, identified by its `iconv` name.
    case library(String)

    /// Whether the text needs no conversion.
    var isPlain: Bool { self == .utf8 }

    /// Creates an encoding from one of its common names, or returns nil if the name is unknown.
    init?(name: String) {
        // "ISO_8859-1", "iso 8859-1" and "ISO8859-1" name the same encoding.
        let plain = name.lowercased().filter { !"-_ .:".contains($0) }
        switch plain {
        case "utf8", "ascii", "usascii": self = .utf8
        case "utf16", "utf16le", "ucs2", "unicode": self = .utf16(isBigEndian: false)
        case "utf16be": self = .utf16(isBigEndian: true)
        case "utf32", "utf32le", "ucs4": self = .utf32(isBigEndian: false)
        case "utf32be": self = .utf32(isBigEndian: true)
        default:
            guard let known = Self.libraryName(plain) else { return nil }
            self = .library(known)
        }
    }

    private static func libraryName(_ plain: String) -> String? {
        if let name = self.libraryNames[plain] { return name }
        for (prefix, form) in [("iso8859", "ISO-8859-"), ("windows", "CP"), ("cp", "CP"), ("ibm", "CP")] {
            guard plain.hasPrefix(prefix) else { continue }
            let number = plain.dropFirst(prefix.count)
            let isKnown =
                prefix == "iso8859" ? self.parts.contains(String(number)) : self.pages.contains(String(number))
            return isKnown ? form + number : nil
        }
        return nil
    }

    /// The valid ISO 8859 part numbers.
    private static let parts = Set((1...16).map(String.init)).subtracting(["12"])

    /// The numbers of the DOS and Windows code pages.
    private static let pages: Set<String> = [
        "437", "737", "775", "850", "852", "855", "857", "858", "860", "861", "862", "863", "864", "865", "866", "869",
        "874",
        "932", "936", "949", "950", "1250", "1251", "1252", "1253", "1254", "1255", "1256", "1257", "1258",
    ]

    /// A map from common encoding names to C library names.
    ///
    /// If Windows extends a standard encoding, the extended encoding is used, because real files contain the additional
    /// characters.
    private static let libraryNames = [
        "latin1": "ISO-8859-1", "latin2": "ISO-8859-2", "latin9": "ISO-8859-15", "ansi": "CP1252",
        "macroman": "MACINTOSH",
        "macintosh": "MACINTOSH", "koi8r": "KOI8-R", "koi8u": "KOI8-U", "shiftjis": "CP932", "sjis": "CP932",
        "windows31j": "CP932", "eucjp": "EUC-JP-MS", "iso2022jp": "ISO-2022-JP", "gb18030": "GB18030", "gbk": "GBK",
        "gb2312": "GB18030", "euccn": "GB18030", "big5": "CP950", "big5hkscs": "BIG5-HKSCS", "euctw": "EUC-TW",
        "euckr": "CP949", "uhc": "CP949", "johab": "JOHAB", "tis620": "TIS-620", "viscii": "VISCII",
    ]

    /// The encoding names that are suggested in error messages.
    static let usualNames = [
        "utf-8", "utf-16le", "utf-16be", "utf-32le", "windows-1250", "windows-1251", "windows-1252", "iso-8859-1",
        "iso-8859-2", "iso-8859-15", "cp437", "cp850", "koi8-r", "shift_jis", "euc-jp", "gb18030", "gbk", "big5",
        "euc-kr",
    ]

    /// Returns an error message fragment if the encoding name is unknown, or nil if it is valid.
    ///
    /// The fragment starts with a verb, and the caller supplies the subject.
    static func problem(withName name: String) -> String? {
        guard TextEncoding(name: name) == nil else { return nil }
        let nearest = NearestName.of(name.lowercased(), among: self.usualNames).map { "did you mean \"\($0)\"? " } ?? ""
        return "is not a known encoding: \"\(name)\"; \(nearest)common encodings are \"windows-1252\", "
            + "\"iso-8859-15\", \"utf-16le\", \"shift_jis\", \"gb18030\""
    }

    /// Detects the encoding from a byte order mark.
    ///
    /// Returns nil if there is none or it is the UTF-8 mark.
    init?(mark head: [UInt8]) {
        let bytes = Array(head.prefix(4))
        guard bytes.count >= 2 else { return nil }
        let hasZeros = bytes.count == 4 && bytes[2] == 0 && bytes[3] == 0
        switch (bytes[0], bytes[1]) {
        // In UTF-16, two zeros after the mark would be a NUL character, which text does not contain.
        case (0xFF, 0xFE): self = hasZeros ? .utf32(isBigEndian: false) : .utf16(isBigEndian: false)
        case (0xFE, 0xFF): self = .utf16(isBigEndian: true)
        case (0, 0) where bytes == [0, 0, 0xFE, 0xFF]: self = .utf32(isBigEndian: true)
        default: return nil
        }
    }
}
