@_exported public import MarbleClient
