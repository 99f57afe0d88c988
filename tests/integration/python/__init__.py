"""The library, Python scripts, functions and Dask."""
