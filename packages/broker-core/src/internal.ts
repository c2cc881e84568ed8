// For undermoon's own packages. These exports can change in any release.
export {
  BROKER_OPTIONS,
  ETCD_STORAGE_OPTIONS,
  HTTP_STORAGE_OPTIONS,
  KUBERNETES_STORAGE_OPTIONS,
} from './option-table.ts';
