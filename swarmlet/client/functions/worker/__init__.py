"""The program that calls functions on a node. It travels as a folder, and imports nothing of Swarmlet."""
