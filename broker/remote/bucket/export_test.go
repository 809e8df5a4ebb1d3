package bucket

const UploadSuffix = uploadSuffix
