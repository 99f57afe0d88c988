"""Keeps a data frame of 1.6 GB on two workers with 600 MB each, and computes with it."""

import dask.dataframe as dd
import numpy as np
import pandas as pd

from swarmlet.dask import SwarmCluster

DAYS, ROWS_A_DAY = 100, 500_000


def read_day(day: int) -> pd.DataFrame:
    """Make up the readings of one day; a real program would read them here, on the node."""
    random = np.random.default_rng(day)
    sensor = random.integers(0, 4, ROWS_A_DAY)
    celsius, humidity = random.normal(10 + 5 * sensor), random.random(ROWS_A_DAY)
    return pd.DataFrame({"day": day, "sensor": sensor, "celsius": celsius, "humidity": humidity})


with SwarmCluster(2, memory="600m") as cluster, cluster.get_client():
    readings = dd.from_map(read_day, range(DAYS)).persist()  # workers write to disk what does not fit
    print(f"{len(readings):,} rows, {readings.memory_usage().sum().compute() / 1e9:.1f} GB")
    print(readings.groupby("sensor").celsius.mean().compute().sort_index().round(1).to_dict())
