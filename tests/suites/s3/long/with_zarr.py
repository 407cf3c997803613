"""Stores each file of `source` as one chunk of an array, and reads the array back into files."""

import os
from pathlib import Path

import numpy
import s3fs
import zarr

options = {"endpoint_url": os.environ["ONE"]}
files = sorted(Path("source").iterdir())
data = numpy.stack([numpy.fromfile(file, "uint8") for file in files])
s3 = s3fs.S3FileSystem(**options)
s3.mkdir("zarr")
array = zarr.create_array(
    "s3://zarr/array", shape=data.shape, chunks=(1, data.shape[1]), dtype=data.dtype, storage_options=options
)
array[:] = data
assert len(s3.find("zarr/array/c")) == len(files)
for file, row in zip(files, zarr.open_array("s3://zarr/array", mode="r", storage_options=options)[:]):
    row.tofile(f"zarr/{file.name}")
