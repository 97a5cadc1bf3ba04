internal import Columns

extension QueryError {
    /// Returns the error for a file that violates the format.
    static func damaged(_ reason: String) -> QueryError {
        QueryError("parquet-damaged", reason, help: "the file is damaged; restore it from a backup or regenerate it")
    }

    /// Returns the error for a valid file that uses an unsupported feature or exceeds a limit.
    static func unsupported(_ reason: String, help: String) -> QueryError {
        QueryError("parquet-unsupported", reason, help: help)
    }

    /// Returns the error for a stored value that is not valid for its type.
    static func invalidValue(_ reason: String) -> QueryError {
        QueryError(
            "parquet-value",
            reason,
            help: "correct the value or the column type in the program that writes the file"
        )
    }

    static var encrypted: QueryError {
        .unsupported("Parquet encryption is not supported", help: "decrypt the file with the program that wrote it")
    }

    /// Returns this error with its location added, unless it is a file access error, which already names the file.
    func located(file: String, column: String? = nil, rowGroup: Int? = nil) -> QueryError {
        guard self.code.utf8.starts(with: "parquet-".utf8) else { return self }
        var place = "`\(file)`"
        if let column { place += ", column `\(column)`" }
        if let rowGroup { place += ", row group \(rowGroup)" }
        var error = self
        error.message = "cannot read \(place): \(self.message)"
        return error
    }
}
