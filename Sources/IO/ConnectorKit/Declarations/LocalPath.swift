/// Functions that resolve and validate the paths that appear in programs and on command lines.
///
/// | path                          | meaning                                                         |
/// | ----------------------------- | --------------------------------------------------------------- |
/// | `~`, `~/…`                    | the home directory or a path in it; `./~` is a literal name     |
/// | `file:///…`, `file:/…`        | the URL's path, with escapes such as `%20` decoded              |
/// | `s3://…`, any other scheme    | rejected, because it is not local                               |
/// | `$HOME/…`, `${DIR}/…`         | rejected, because only shells expand variables                  |
/// | `C:\…`, `C:/…`, `\\server\…`  | rejected, because it is a Windows path                          |
/// | a path with a NUL character   | rejected, because it is invalid                                 |
public enum LocalPath {
    /// Returns the resolved path, or the text unchanged if ``problem(with:home:)`` rejects it.
    ///
    /// `home` is the home directory, or nil if it is unknown.
    public static func resolved(_ text: String, home: String?) -> String {
        if let path = self.path(ofFileAddress: text) { return path }
        guard let home, text == "~" || text.hasPrefix("~/") else { return text }
        return home + text.dropFirst()
    }

    /// Returns nil if the text is a valid local path, and otherwise a phrase that describes the problem and gives
    /// advice.
    public static func problem(with text: String, home: String?) -> String? {
        if text.utf8.contains(0) {
            let shown = text.split(separator: "\0", omittingEmptySubsequences: false).joined(separator: #"\0"#)
            return "cannot use '\(shown)' as a path: file names cannot contain a NUL character; remove it"
        }
        if text.hasPrefix("~") {
            let user = text.dropFirst().prefix { $0 != "/" }
            guard user.isEmpty else {
                // Without a slash, this is an ordinary file name, such as the name of a backup file.
                guard text.contains("/") else { return nil }
                return "cannot resolve '\(text)': use the full path of \(user)'s home directory, or './\(text)' for a "
                    + "directory with that literal name"
            }
            return home == nil ? "cannot resolve '\(text)': HOME is not set; use the full path" : nil
        }
        if text.hasPrefix("${") || text.hasPrefix("$") && text.utf8.dropFirst().first.map(self.isLetter) == true {
            return
                "cannot resolve '\(text)': shell variables are not expanded; use the full path, pass the value from "
                + "the shell with -D, or use './\(text)' for a path with that literal name"
        }
        if let windows = self.windowsProblem(text) { return windows }
        guard let scheme = self.scheme(of: text) else { return nil }
        guard scheme == "file" else {
            return "does not support \(scheme):// URLs such as '\(text)'; \(self.advice(for: scheme, text))"
        }
        guard self.path(ofFileAddress: text) == nil else { return nil }
        return "cannot resolve '\(text)': a file URL needs three slashes; use 'file:///…' or a plain path"
    }

    /// Returns the URL scheme in lower case, or nil if there is none.
    private static func scheme(of text: String) -> String? {
        let scheme = text.utf8.prefix { $0 != UInt8(ascii: ":") }
        let rest = text.utf8.dropFirst(scheme.count)
        guard let first = scheme.first, self.isLetter(first), scheme.allSatisfy(self.isOfScheme) else { return nil }
        let name = String(decoding: scheme, as: UTF8.self).lowercased()
        return rest.starts(with: "://".utf8) || name == "file" && rest.starts(with: ":/".utf8) ? name : nil
    }

    private static func isLetter(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | 0x20)
    }

    private static func isOfScheme(_ byte: UInt8) -> Bool {
        self.isLetter(byte) || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) || "+-.".utf8.contains(byte)
    }

    /// Returns advice on how to access data that uses the given URL scheme.
    private static func advice(for scheme: String, _ text: String) -> String {
        switch scheme {
        case "s3", "s3a", "s3n":
            "copy it with 'aws s3 cp --recursive', or mount the bucket ('rclone mount') and use the mounted path"
        case "gs", "gcs":
            "copy it with 'gcloud storage cp --recursive', or mount the bucket ('gcsfuse') and use the mounted path"
        case "hdfs", "viewfs", "webhdfs":
            "copy it with 'hdfs dfs -get' or 'hdfs dfs -put', or mount it ('hadoop-fuse-dfs') and use the mounted path"
        case "abfs", "abfss", "wasb", "wasbs", "az", "azure", "adl":
            "copy it with 'azcopy copy', or mount it ('blobfuse2') and use the mounted path"
        case "http", "https", "ftp":
            "download it first ('curl -O'), or pipe it into a job that reads (stdin)"
        default:
            "copy it to this machine or mount it, and use the local path"
        }
    }

    /// Returns an error message if the text is a Windows path, which would otherwise be treated as an unusual file
    /// name.
    private static func windowsProblem(_ text: String) -> String? {
        let bytes = Array(text.utf8.prefix(3))
        if bytes.starts(with: #"\\"#.utf8) {
            return "cannot access the Windows share '\(text)'; mount it and use the mounted path"
        }
        guard bytes.count == 3, self.isLetter(bytes[0]), bytes[1] == UInt8(ascii: ":"),
            bytes[2] == UInt8(ascii: "\\") || bytes[2] == UInt8(ascii: "/"),
            // Two slashes indicate a URL with a one-letter scheme, not a drive.
            !text.dropFirst(2).hasPrefix("//")
        else { return nil }
        let rest = String(text.dropFirst(2).map { $0 == "\\" ? "/" : $0 })
        let drive = text.prefix(1).lowercased()
        return "cannot access the Windows path '\(text)'; under WSL, use '/mnt/\(drive)\(rest)'"
    }

    /// Returns the path in `file:///path`, `file://localhost/path` or `file:/path`, or nil for any other text.
    private static func path(ofFileAddress text: String) -> String? {
        guard self.scheme(of: text) == "file" else { return nil }
        var rest = text.dropFirst("file:".count)
        if rest.hasPrefix("//localhost/") {
            rest = rest.dropFirst("//localhost".count)
        } else if rest.hasPrefix("//") {
            rest = rest.dropFirst(2)
        }
        guard rest.hasPrefix("/") else { return nil }
        return self.withoutEscapes(rest)
    }

    /// Decodes percent escapes such as `%20`.
    ///
    /// A `%` that is not followed by two hexadecimal digits is kept.
    private static func withoutEscapes(_ text: Substring) -> String {
        guard text.contains("%") else { return String(text) }
        let bytes = Array(text.utf8)
        var path: [UInt8] = []
        var index = 0
        while index < bytes.count {
            if bytes[index] == UInt8(ascii: "%"), index + 2 < bytes.count,
                let byte = UInt8(String(decoding: bytes[index + 1...index + 2], as: UTF8.self), radix: 16), byte != 0
            {
                path.append(byte)
                index += 3
            } else {
                path.append(bytes[index])
                index += 1
            }
        }
        return String(decoding: path, as: UTF8.self)
    }
}
