mod documents;
mod drains;
mod install;
mod nodes;
mod quorum;
mod ready;
mod releases;
mod zones;
