internal import Compression
internal import ConnectorKit

/// The binary formats that cannot be read as text, with advice on reading or converting each.
enum ForeignFormat: CaseIterable {
    case tar, spreadsheet, openDocument, zip, sevenZip, rar
    case parquet, orc, avro, arrow, sequenceFile, hdf5, sqlite
    case pdf, oldOffice, compress, lzma, lzip, lzop, legacyLz4, zlib, snappy, image, program
    /// Zero bytes among the text, which are an error only if the program specifies no encoding.
    case zeros

    /// Detects a format from the first bytes of a file, or returns nil if the file may be text.
    init?(_ head: [UInt8], fileName: String) {
        guard let format = Self.allCases.first(where: { $0.matches(head, fileName) }) else { return nil }
        self = format
    }

    private func matches(_ head: [UInt8], _ fileName: String) -> Bool {
        switch self {
        case .tar: return Self.has("ustar", in: head, at: 257)
        case .spreadsheet, .openDocument, .zip:
            guard Self.has("PK\u{3}\u{4}", in: head) || Self.has("PK\u{5}\u{6}", in: head) else { return false }
            switch self {
            case .spreadsheet: return fileName.hasSuffix(".xlsx") || fileName.hasSuffix(".xlsm")
            case .openDocument: return Self.has("mimetypeapplication/vnd.oasis", in: head, at: 30)
            default: return true
            }
        case .sevenZip: return Self.has([0x37, 0x7A, 0xBC, 0xAF, 0x27, 0x1C], in: head)
        case .rar: return Self.has("Rar!\u{1A}\u{7}", in: head)
        case .parquet: return Self.has("PAR1", in: head) && Self.hasControlByte(head)
        case .orc: return Self.has("ORC", in: head) && Self.hasControlByte(head)
        case .avro: return Self.has("Obj\u{1}", in: head)
        case .arrow: return Self.has("ARROW1\0\0", in: head)
        case .sequenceFile: return Self.has("SEQ\u{6}", in: head)
        case .hdf5: return Self.has([0x89, 0x48, 0x44, 0x46, 0x0D, 0x0A, 0x1A, 0x0A], in: head)
        case .sqlite: return Self.has("SQLite format 3\0", in: head)
        case .pdf: return Self.has("%PDF-", in: head)
        case .oldOffice: return Self.has([0xD0, 0xCF, 0x11, 0xE0, 0xA1, 0xB1, 0x1A, 0xE1], in: head)
        case .compress: return Self.has([0x1F, 0x9D], in: head)
        case .lzma: return Self.has([0x5D, 0, 0], in: head) && fileName.hasSuffix(".lzma")
        case .lzip: return Self.has("LZIP\u{1}", in: head)
        case .lzop: return Self.has([0x89, 0x4C, 0x5A, 0x4F, 0], in: head)
        case .legacyLz4: return Self.has([0x02, 0x21, 0x4C, 0x18], in: head)
        case .zlib: return ZlibProbe.matches(head)
        case .snappy: return Self.has([0xFF, 6, 0, 0, 0x73, 0x4E, 0x61, 0x50, 0x70, 0x59], in: head)
        case .image:
            return Self.has([0x89, 0x50, 0x4E, 0x47, 0x0D, 0x0A], in: head) || Self.has([0xFF, 0xD8, 0xFF], in: head)
        case .program: return Self.has([0x7F, 0x45, 0x4C, 0x46], in: head)
        case .zeros: return false
        }
    }

    /// Returns whether the first bytes have a run of zeros that cannot be a hole.
    static func hasStrayZeros(_ head: [UInt8]) -> Bool {
        head.split { $0 != 0 }.contains { run in
            // A run at the end may continue, and a log that is being written may be preallocated.
            run.endIndex < head.count && run.count < (run.startIndex == 0 ? ZeroHole.leadingMinimum : ZeroHole.minimum)
        }
    }

    private static func has(_ text: String, in head: [UInt8], at offset: Int = 0) -> Bool {
        head.dropFirst(offset).starts(with: text.utf8)
    }

    private static func has(_ bytes: [UInt8], in head: [UInt8]) -> Bool { head.starts(with: bytes) }

    /// Returns whether the first bytes of a file include a control byte that never occurs in text.
    ///
    /// This check is needed because a purely alphabetic signature could also be the start of a text file.
    private static func hasControlByte(_ head: [UInt8]) -> Bool {
        head.contains { $0 < 0x09 }
    }

    /// A description that completes the sentence "it is …", such as "a tar archive".
    private var noun: String {
        switch self {
        case .tar: "a tar archive"
        case .spreadsheet: "a spreadsheet (xlsx)"
        case .openDocument: "an OpenDocument file"
        case .zip: "a zip archive"
        case .sevenZip: "a 7z archive"
        case .rar: "a rar archive"
        case .parquet: "a Parquet file"
        case .orc: "an ORC file"
        case .avro: "an Avro file"
        case .arrow: "an Arrow file"
        case .sequenceFile: "a Hadoop sequence file"
        case .hdf5: "an HDF5 file"
        case .sqlite: "an SQLite database"
        case .pdf: "a PDF document"
        case .oldOffice: "an old Office document (such as xls)"
        case .compress: "compressed with 'compress'"
        case .lzma: "compressed in the legacy lzma format"
        case .lzip: "compressed with lzip"
        case .lzop: "compressed with lzop"
        case .legacyLz4: "compressed in the legacy lz4 format"
        case .zlib: "compressed with zlib (deflate)"
        case .snappy: "compressed with snappy"
        case .image: "an image"
        case .program: "an executable"
        case .zeros: "binary data or UTF-16, because it has zero bytes"
        }
    }

    /// Returns advice on converting the file.
    ///
    /// `name` is the file name, quoted for a shell.
    private func advice(_ name: String) -> String {
        switch self {
        case .tar: "unpack it with `tar xf \(name)` and read the extracted files"
        case .spreadsheet: "convert it to CSV with `xlsx2csv \(name)`, or save it as CSV"
        case .openDocument: "convert it to CSV with `libreoffice --headless --convert-to csv \(name)`"
        case .zip: "unpack it with `unzip \(name)`, or pipe it with `unzip -p \(name)` into a job that reads (stdin)"
        case .sevenZip: "unpack it with `7z x \(name)`"
        case .rar: "unpack it with `unrar x \(name)`"
        case .parquet: "read it with `:format 'parquet`"
        case .orc: "convert it to JSON with `orc-contents \(name)`"
        case .avro: "read it with `:format 'avro`"
        case .arrow: "convert it to CSV with pyarrow or DuckDB"
        case .sequenceFile: "convert it to text with `hadoop fs -text \(name)`"
        case .hdf5: "convert it to CSV with pandas or `h5dump \(name)`"
        case .sqlite: "export a table as CSV with `sqlite3 -csv -header \(name) 'SELECT * FROM …'`"
        case .pdf: "convert it to text with `pdftotext -layout \(name)`"
        case .oldOffice: "convert it to CSV with `libreoffice --headless --convert-to csv \(name)`"
        case .compress: "unpack it with `uncompress \(name)`"
        case .lzma: "unpack it with `xz -d \(name)`"
        case .lzip: "unpack it with `lzip -d \(name)`"
        case .lzop: "unpack it with `lzop -d \(name)`"
        case .legacyLz4: "unpack it with `lz4 -dc \(name) > unpacked`"
        case .zlib:
            "unpack it with `python3 -c 'import sys, zlib; sys.stdout.buffer.write(zlib.decompress("
                + "sys.stdin.buffer.read()))' < \(name) > unpacked`"
        case .snappy: "unpack it with `snzip -d \(name)`"
        case .zeros: "set the option encoding to \"utf-16le\" or \"utf-16be\", or to \"utf-8\" to keep those bytes"
        case .image, .program: "specify text files, or read the whole file with :format 'bytes"
        }
    }

    /// Returns an error that explains why the file cannot be read.
    ///
    /// `compression` is the file's compression format, if any.
    func error(_ path: String, in compression: String?) -> ConnectorError {
        let packed = compression.map { " (within \($0))" } ?? ""
        let name = "'" + path.split(separator: "'", omittingEmptySubsequences: false).joined(separator: #"'\''"#) + "'"
        let message = "cannot read '\(path)' as text: it is \(self.noun)\(packed); \(self.advice(name))"
        return ConnectorError(.user, retry: .never, message)
    }
}
