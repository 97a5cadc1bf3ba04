/// The time zone files that the tzdata package installs on this machine.
package enum TimeZoneFiles {
    private static let directory = "/usr/share/zoneinfo"

    /// A generous upper bound on the size of a zone file.
    private static let byteLimit = 64 << 10
    private static let listByteLimit = 1 << 20

    /// Whether time zone files are installed.
    package static var areInstalled: Bool { self.read("UTC") != nil }

    /// Returns the contents of a zone's file, or nil if it does not exist or cannot be read.
    package static func read(_ name: String) -> [UInt8]? {
        let parts = name.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.allSatisfy({ !$0.isEmpty && !$0.hasPrefix(".") }) else { return nil }
        return try? WholeFile.read("\(self.directory)/\(name)", byteLimit: self.byteLimit)
    }

    /// The names of the zones, or an empty array if no list of them is installed.
    package static var names: [String] {
        let bytes = try? WholeFile.read("\(self.directory)/tzdata.zi", byteLimit: self.listByteLimit)
        return String(decoding: bytes ?? [], as: UTF8.self).split(separator: "\n").compactMap { line in
            let words = line.split(separator: " ")
            guard words.count > 2 else { return nil }
            return words[0] == "Z" ? String(words[1]) : words[0] == "L" ? String(words[2]) : nil
        }
    }
}
